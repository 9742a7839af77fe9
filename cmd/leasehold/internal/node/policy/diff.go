package policy

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/cmd/leasehold/config"
)

// change is an entry of a policy that only one of two versions has. An entry that differs is two changes.
type change struct {
	added    bool
	what     string // "relay bng-7", "requestor partner", "relay_data"
	value    string
	prefixes []netip.Prefix // the addresses of the requestor or relay
	names    []string
	relay    string // the name of the relay, if the change is about one
	relayID  []byte
}

func (c change) String() string { return fmt.Sprintf("%s %s: %s", c.sign(), c.what, c.value) }

func (c change) sign() string {
	if c.added {
		return "+"
	}
	return "-"
}

// diff returns what differs between two checked policies, sorted by what it is about.
func diff(old, next config.Policy) []change {
	out := append(missing(old, next, false), missing(next, old, true)...)
	slices.SortStableFunc(out, func(a, b change) int { return strings.Compare(a.what, b.what) })
	if len(out) == 0 && !slices.Equal(certificateNames(old), certificateNames(next)) {
		out = append(out, change{added: true, what: "requestors", value: "in another order, which counts for a certificate that matches several"})
	}
	return out
}

// missing returns the entries of a that b lacks.
func missing(a, b config.Policy, added bool) (out []change) {
	if a.RelayData != b.RelayData && a.RelayData != (config.RelayData{}) {
		out = append(out, change{added: added, what: "relay_data", value: compact(a.RelayData)})
	}
	for _, code := range a.Sensitive {
		if !slices.Contains(b.Sensitive, code) {
			out = append(out, change{added: added, what: "sensitive_options", value: fmt.Sprint(code)})
		}
	}
	for _, code := range a.SensitiveIPv4 {
		if !slices.Contains(b.SensitiveIPv4, code) {
			out = append(out, change{added: added, what: "sensitive_options_ipv4", value: fmt.Sprint(code)})
		}
	}
	stanzas := map[string]bool{}
	for _, r := range b.Requestors {
		stanzas[compact(r)] = true
	}
	for _, r := range a.Requestors {
		if text := compact(r); !stanzas[text] {
			out = append(out, change{added: added, what: "requestor " + StanzaName(r), value: text, prefixes: r.Prefixes, names: r.Names})
		}
	}
	relays := make(map[string]*config.Relay, len(b.Relays))
	for i := range b.Relays {
		relays[b.Relays[i].Name] = &b.Relays[i]
	}
	for _, r := range a.Relays {
		if other := relays[r.Name]; other == nil || other.RelayID != r.RelayID || !slices.Equal(other.Addresses, r.Addresses) {
			value := strings.Join(r.Addresses, " ")
			if r.RelayID != "" {
				value += ", relay-id " + r.RelayID
			}
			out = append(out, change{added: added, what: "relay " + r.Name, value: value, prefixes: r.Prefixes(), relay: r.Name, relayID: r.RelayIDBytes()})
		}
	}
	return out
}

func certificateNames(p config.Policy) (names []string) {
	for _, r := range p.Requestors {
		names = append(names, r.Names...)
	}
	return names
}

// StanzaName returns the name that messages use for a checked stanza: its name, or else its first prefix or its first certificate name.
func StanzaName(r config.Requestor) string {
	switch {
	case r.Name != "":
		return r.Name
	case len(r.Prefixes) > 0:
		return r.Prefixes[0].String()
	}
	return r.Names[0]
}

// compact writes a part of a checked policy on one line.
func compact(v any) string {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(v) // a checked policy has nothing that JSON cannot have
	return strings.TrimSpace(b.String())
}

// summary names the changes in short: "+relay bng-7, -requestor partner".
func summary(changes []change) string {
	var parts []string
	for _, c := range changes {
		parts = append(parts, c.sign()+c.what)
	}
	return strings.Join(first(parts, 5), ", ")
}

// first returns the first n lines, and one that counts the others.
func first(lines []string, n int) []string {
	if len(lines) <= n {
		return lines
	}
	return append(lines[:n:n], fmt.Sprintf("and %d more", len(lines)-n))
}
