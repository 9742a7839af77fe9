package policydoc

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// Change is an entry of a policy that only one of two versions has. An entry that differs is two changes.
type Change struct {
	Added    bool
	What     string // "relay bng-7", "requestor partner", "relay_data"
	Value    string
	Prefixes []netip.Prefix // the addresses of the requestor or relay
	Names    []string
	Relay    string // the name of the relay, if the change is about one
}

// String returns the change as a line of a diff.
func (c Change) String() string { return fmt.Sprintf("%s %s: %s", c.sign(), c.What, c.Value) }

func (c Change) sign() string {
	if c.Added {
		return "+"
	}
	return "-"
}

// Diff returns what differs between two checked policies, sorted by what it is about.
func Diff(old, next config.Policy) []Change {
	out := append(entriesOnlyIn(old, next, false), entriesOnlyIn(next, old, true)...)
	slices.SortStableFunc(out, func(a, b Change) int { return strings.Compare(a.What, b.What) })
	if len(out) == 0 && !slices.Equal(certificateNames(old), certificateNames(next)) {
		out = append(out, Change{Added: true, What: "requestors", Value: "in another order, which counts for a certificate that matches several"})
	}
	return out
}

// entriesOnlyIn returns a Change for each entry that is in the policy a but not in b. It sets the field Added of each Change to added.
func entriesOnlyIn(a, b config.Policy, added bool) (out []Change) {
	if a.RelayData != b.RelayData && a.RelayData != (config.RelayData{}) {
		out = append(out, Change{Added: added, What: "relay_data", Value: Compact(a.RelayData)})
	}
	for _, code := range a.Sensitive {
		if !slices.Contains(b.Sensitive, code) {
			out = append(out, Change{Added: added, What: "sensitive_options", Value: fmt.Sprint(code)})
		}
	}
	for _, code := range a.SensitiveIPv4 {
		if !slices.Contains(b.SensitiveIPv4, code) {
			out = append(out, Change{Added: added, What: "sensitive_options_ipv4", Value: fmt.Sprint(code)})
		}
	}
	stanzas := map[string]bool{}
	for _, r := range b.Requestors {
		stanzas[Compact(r)] = true
	}
	for _, r := range a.Requestors {
		if text := Compact(r); !stanzas[text] {
			out = append(out, Change{Added: added, What: "requestor " + StanzaName(r), Value: text, Prefixes: r.Prefixes, Names: r.Names})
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
			out = append(out, Change{Added: added, What: "relay " + r.Name, Value: value, Prefixes: r.Prefixes(), Relay: r.Name})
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

// Compact writes a part of a checked policy on one line.
func Compact(v any) string {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(v) // a checked policy has nothing that JSON cannot have
	return strings.TrimSpace(b.String())
}

// Summarize names the changes in short: "+relay bng-7, -requestor partner".
func Summarize(changes []Change) string {
	var parts []string
	for _, c := range changes {
		parts = append(parts, c.sign()+c.What)
	}
	return strings.Join(Shorten(parts, 5), ", ")
}

// Shorten returns the first n lines, and one that counts the others.
func Shorten(lines []string, n int) []string {
	if len(lines) <= n {
		return lines
	}
	return append(lines[:n:n], fmt.Sprintf("and %d more", len(lines)-n))
}

// MaxNotes is how many lines of one kind a change reports.
const MaxNotes = 20

// ExplainRefusal says why a change is refused unless it is forced; empty if it is not.
func ExplainRefusal(r *adminv1.ChangePolicyResponse) string {
	switch {
	case len(r.GetShutOut()) > 0:
		return "nothing was changed: this would shut out requestors that are in use: " + strings.Join(r.GetShutOut(), ", ") + ". If you want that, use --force"
	case r.GetNobodyLeft():
		return "nothing was changed: no relay could ask any more (" + r.GetSummary() + "). Is the file cut short? If you want that, use --force"
	case len(r.GetLosing()) > 0:
		return "nothing was changed: " + strings.Join(r.GetLosing(), "; ") + ". If you want that, use --force"
	case len(r.GetUnrestricted()) > 0:
		return "nothing was changed: these would lose their restriction, and could ask for everything: " + strings.Join(r.GetUnrestricted(), ", ") +
			". If you want that, use --force"
	}
	return ""
}

// DescribeLastChange says who changed the policy last, and when; empty if nobody has.
func DescribeLastChange(author string, ms int64) string {
	if author == "" {
		return ""
	}
	return fmt.Sprintf(", changed by %s at %s", author, time.UnixMilli(ms).UTC().Format(time.RFC3339))
}
