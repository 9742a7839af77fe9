package config

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/leasehold/leasehold/internal/typed"
)

// Limits on the cluster's policy.
const (
	MaxPolicy = 3 << 20 // the maximum size of a policy as JSON, in octets; enough for about 30,000 relays
	maxName   = 64      // the longest name of a relay, in octets
)

// Policy defines who may send queries, and which data they get. A Policy value is either the cluster's policy, or the rules that a node's
// configuration file adds to that policy. The cluster stores its policy as JSON, so a new field that restricts a requestor needs a new format
// level: older nodes would ignore the field.
type Policy struct {
	Version    uint64      `yaml:"version" json:"version"` // the version of the cluster's policy that this copy is based on
	RelayData  RelayData   `yaml:"relay_data" json:"relay_data,omitzero"`
	Sensitive  []uint16    `yaml:"sensitive_options" json:"sensitive_options,omitempty" null:"list codes, or write []"`
	Requestors []Requestor `yaml:"requestors" json:"requestors,omitempty"`
	Relays     []Relay     `yaml:"relays" json:"relays,omitempty"`

	SensitiveIPv4 []uint16 `yaml:"sensitive_options_ipv4" json:"sensitive_options_ipv4,omitempty" null:"list codes, or write []"`
}

// Relay is a named relay that may send queries from its addresses. If a Requestor entry of the policy matches the relay's address, the relay
// has the rights of that entry. Otherwise the relay may query everything.
type Relay struct {
	Name      string   `yaml:"name" json:"name"`
	Addresses []string `yaml:"addresses" json:"addresses"`         // addresses or prefixes
	RelayID   string   `yaml:"relay_id" json:"relay_id,omitempty"` // in hex
}

// InitEntryName is the name of the policy entry that `leasehold init` writes to allow all relays.
const InitEntryName = "relays"

// IsGroup reports whether the policy entry may cover several devices. An entry with a relay-id is never a group. Any other entry is a group if it has a
// prefix of more than one address, or if it is the entry that `leasehold init` wrote.
func (r *Relay) IsGroup() bool {
	return r.RelayID == "" && (r.Name == InitEntryName || slices.ContainsFunc(r.Prefixes(), func(p netip.Prefix) bool { return !p.IsSingleIP() }))
}

// Prefixes returns the relay's addresses as prefixes. The relay must already be validated.
func (r *Relay) Prefixes() []netip.Prefix {
	out := make([]netip.Prefix, len(r.Addresses))
	for i, a := range r.Addresses {
		// An older version may have stored an IPv4-mapped prefix. Until the policy is changed, such a prefix matches no address, on both old and new nodes.
		if strings.Contains(a, "/") {
			out[i], _ = netip.ParsePrefix(a)
		} else {
			out[i], _ = typed.AddressOrPrefix(a)
		}
	}
	return out
}

// RelayIDBytes returns RelayID, decoded from hex. The result is empty if no relay-id is configured. The relay must already be validated.
func (r *Relay) RelayIDBytes() []byte {
	b, _ := typed.ID(r.RelayID)
	return b
}

// FormatPrefix formats a prefix, and omits the length if the prefix is a single address.
func FormatPrefix(p netip.Prefix) string {
	if p.IsSingleIP() {
		return p.Addr().String()
	}
	return p.String()
}

// Policy returns the rules that the node's configuration file adds to the cluster's policy. If relay_data has its default value, it is treated
// as not set.
func (c *Config) Policy() Policy {
	p, usual := Policy{Requestors: c.Requestors, Sensitive: c.Sensitive, SensitiveIPv4: c.SensitiveIPv4}, Default().RelayData
	if c.RelayData.Mode != usual.Mode {
		p.RelayData.Mode = c.RelayData.Mode
	}
	if c.RelayData.Place != usual.Place {
		p.RelayData.Place = c.RelayData.Place
	}
	return p
}

// LoadPolicy reads and checks a policy file. The error is an *Error unless the file could not be read.
func LoadPolicy(file string) (Policy, error) {
	data, err := readFile(file)
	if err != nil {
		return Policy{}, err
	}
	p, _, err := parse(file, data, nil, Policy{}, (*checker).checkClusterPolicy)
	return p, err
}

// NoVersion is the version that LoadPolicyToApply returns if the file states no version.
const NoVersion = math.MaxUint32

// LoadPolicyToApply is LoadPolicy for a file that will replace the cluster's policy. It also refuses a file without any key, because a
// failed `leasehold policy get > FILE` leaves such a file.
func LoadPolicyToApply(file string) (Policy, error) {
	data, err := readFile(file)
	if err != nil {
		return Policy{}, err
	}
	if root, problems := parseDocument(data); len(problems) == 0 && len(root.Content) == 0 {
		return Policy{}, fmt.Errorf("%s has no content: begin with what `leasehold policy get` prints", file)
	}
	p, _, err := parse(file, data, nil, Policy{Version: NoVersion}, (*checker).checkClusterPolicy)
	return p, err
}

// Check checks a policy that does not come from a file, and normalizes the addresses and relay-ids of its relays. The error is an *Error.
func (p *Policy) Check() error {
	var c checker
	if c.checkClusterPolicy(p); len(c.errors) > 0 {
		return newError("policy", c.errors)
	}
	return nil
}

// checkClusterPolicy checks a policy that is about to be applied. Unclear values are errors here, because an operator is present to correct
// them.
func (c *checker) checkClusterPolicy(p *Policy) {
	if c.checkPolicyRules(p); len(c.errors) == 0 {
		c.errors = c.unclear
	}
}

func (c *checker) checkPolicyRules(p *Policy) {
	c.applyTags(p)
	c.checkRelayData("relay_data", p.RelayData, true)
	c.checkOptionsIPv4("sensitive_options_ipv4", p.SensitiveIPv4)
	seen := &seenStanzas{tls: TLSOptional, prefixes: map[netip.Prefix]string{}, names: map[string]string{}}
	for i := range p.Requestors {
		key, r := fmt.Sprintf("requestors[%d]", i), &p.Requestors[i]
		c.checkPrintable(key+".name", r.Name)
		for j, name := range r.Names {
			c.checkPrintable(fmt.Sprintf("%s.names[%d]", key, j), name)
		}
		c.checkRequestor(key, r, seen)
	}
	seen = &seenStanzas{prefixes: make(map[netip.Prefix]string, len(p.Relays)), names: make(map[string]string, len(p.Relays))}
	for i := range p.Relays {
		c.checkRelay("relays["+strconv.Itoa(i)+"]", &p.Relays[i], seen)
	}
	c.checkPolicySize(p)
}

// checkPrintable refuses a name with characters that logs and tables cannot show.
func (c *checker) checkPrintable(key, name string) {
	if !utf8.ValidString(name) || strings.ContainsFunc(name, func(r rune) bool { return !strconv.IsGraphic(r) }) {
		c.errorf(key, "%+q has a control character", name)
	}
}

func (c *checker) checkRelay(key string, r *Relay, seen *seenStanzas) {
	c.checkPrintable(key+".name", r.Name)
	switch other, twice := seen.names[r.Name]; {
	case r.Name == "" || len(r.Name) > maxName || r.Name != strings.TrimSpace(r.Name):
		c.errorf(key+".name", "%q, want 1 to %d octets without a space at either end", r.Name, maxName)
	case r.Name == "add" || r.Name == "remove":
		c.errorf(key+".name", "%q is a command of `leasehold relays`: choose another name", r.Name)
	case twice:
		c.errorf(key+".name", "%q is already the name of %s", r.Name, other)
	}
	seen.names[r.Name] = key
	if len(r.Addresses) == 0 {
		c.errorf(key+".addresses", "is empty: set the addresses or prefixes that the relay asks from")
	}
	for i, a := range r.Addresses {
		at := key + ".addresses[" + strconv.Itoa(i) + "]"
		p, err := typed.AddressOrPrefix(a)
		if err != nil {
			c.errorf(at, "%q, want an address without a zone, or a prefix", a)
			continue
		}
		c.checkPrefix(at, "relay "+r.Name, p, seen)
		r.Addresses[i] = FormatPrefix(p)
	}
	if id, err := typed.ID(r.RelayID); err != nil || len(id) > 130 {
		c.errorf(key+".relay_id", "%q, want 1 to 130 octets in hex, or text:ID", r.RelayID)
	} else {
		r.RelayID = fmt.Sprintf("%x", id)
	}
}

// checkPolicySize refuses a policy that is larger than MaxPolicy. The error points to the policy's last entry.
func (c *checker) checkPolicySize(p *Policy) {
	b, err := json.Marshal(p)
	if err != nil || len(b) <= MaxPolicy {
		return // an earlier check has refused any number that JSON cannot encode
	}
	key := fmt.Sprintf("requestors[%d]", len(p.Requestors)-1)
	if len(p.Relays) > 0 {
		key = fmt.Sprintf("relays[%d]", len(p.Relays)-1)
	}
	c.errorf(key, "the policy has %d octets as JSON, want at most %d: one stanza with a prefix can allow many relays", len(b), MaxPolicy)
}

// LoadFirstPolicy is LoadPolicy for the file of cluster.first_policy. A node reads this file at each start, so unclear values are only
// warnings.
func LoadFirstPolicy(file string) (p Policy, unclear []Problem, err error) {
	data, err := readFile(file)
	if err != nil {
		return p, nil, err
	}
	p, _, err = parse(file, data, nil, p, func(c *checker, p *Policy) {
		c.checkPolicyRules(p)
		unclear = c.unclear
	})
	return p, unclear, err
}

// checkFirstPolicy checks the file of cluster.first_policy. The file may be missing, because a cluster that has a policy does not need it.
func (c *checker) checkFirstPolicy(file string) {
	if file == "" {
		return
	}
	_, unclear, err := LoadFirstPolicy(file)
	for _, p := range unclear {
		c.warnf("cluster.first_policy", "%s: %v", file, p)
	}
	if errors.Is(err, fs.ErrNotExist) {
		c.warnf("cluster.first_policy", "%s does not exist: a new node would not start with it", file)
	} else if err != nil {
		c.errorf("cluster.first_policy", "%v", err)
	}
}
