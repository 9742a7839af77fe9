package keaconfig

import (
	"cmp"
	"math"
	"regexp"
	"strconv"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
)

// readMembers works like r.Members, but skips a value that is not an object. The parameters of a hook may have any type.
func readMembers(r *scan.Reader, m scan.Members) error {
	if r.Next() != '{' {
		return r.Skip()
	}
	return r.Members(m)
}

// into returns a function that stores the result of read.
func into[T any](to *T, read func() (T, error)) func() error {
	return func() (err error) {
		*to, err = read()
		return err
	}
}

// textInto returns a function that reads a string.
func textInto(r *scan.Reader, to *string) func() error {
	return func() error {
		value, err := r.String()
		*to = string(value)
		return err
	}
}

// Pair is the configuration of one relationship of the HA hook.
type Pair struct {
	Own, Partner string // names; empty if Kea has no partner there, or is only a backup
	IsPrimary    bool

	SyncsNoLeases bool // "sync-leases": false

	HeartbeatDelay, MaxResponseDelay time.Duration
}

// DefaultPair returns a Pair with Kea's default timers.
func DefaultPair() Pair { return Pair{HeartbeatDelay: 10 * time.Second, MaxResponseDelay: time.Minute} }

// Name returns the names of both servers, the primary first, or "".
func (p *Pair) Name() string {
	switch {
	case p.Own == "":
		return ""
	case p.IsPrimary:
		return p.Own + "/" + p.Partner
	}
	return p.Partner + "/" + p.Own
}

// ReadServerName returns Kea's "this-server-name", if Kea serves clients with a partner. A hub has a name in each of its pairs. The first
// counts, so that the hub keeps its name when a branch is added.
func ReadServerName(text *FlatConfig) (n feed.ServerName) {
	for _, p := range ReadPairs(text) {
		if p.Own != "" {
			n = feed.ServerName{Name: cmp.Or(n.Name, p.Own), Servers: max(n.Servers, 1) + 1}
		}
	}
	return n
}

// ReadPairs returns the relationships of the HA hook, in the order in which Kea's status has them.
func ReadPairs(text *FlatConfig) (pairs []Pair) {
	r := &scan.Reader{Src: text.Text, Trailing: true, Octets: true}
	pair := func() error {
		p, err := readPair(r)
		pairs = append(pairs, p)
		return err
	}
	parameters := func() error {
		return readMembers(r, scan.Members{"high-availability": func() error { return r.Array(pair) }})
	}
	hook := func() error { return readMembers(r, scan.Members{"parameters": parameters}) }
	server := func() error {
		return readMembers(r, scan.Members{"hooks-libraries": func() error { return r.Array(hook) }})
	}
	_ = readMembers(r, scan.Members{text.Server().Spell("Dhcp6"): server}) // Kea does not start with such an error
	return pairs
}

// readPair reads one relationship of the HA hook.
func readPair(r *scan.Reader) (Pair, error) {
	var own, mode string
	p, roles := DefaultPair(), map[string]string{}
	peer := func() error {
		var name, role string
		err := readMembers(r, scan.Members{"name": textInto(r, &name), "role": textInto(r, &role)})
		roles[name] = role
		return err
	}
	delay := func() (time.Duration, error) {
		ms, err := r.Unsigned(math.MaxUint32)
		return time.Duration(ms) * time.Millisecond, err
	}
	err := readMembers(r, scan.Members{"this-server-name": textInto(r, &own), "mode": textInto(r, &mode), "peers": func() error { return r.Array(peer) },
		"sync-leases": func() error {
			syncs, err := r.Boolean()
			p.SyncsNoLeases = !syncs
			return err
		},
		"heartbeat-delay": into(&p.HeartbeatDelay, delay), "max-response-delay": into(&p.MaxResponseDelay, delay)})
	if mode == "passive-backup" || roles[own] == "backup" {
		return p, err
	}
	p.Own, p.IsPrimary = own, roles[own] == "primary"
	for name, role := range roles {
		if name != own && role != "backup" {
			p.Partner = name
		}
	}
	return p, err
}

// defaultLifetime is Kea's default valid-lifetime for DHCPv4 and DHCPv6, in seconds.
const defaultLifetime = 7200

// lifetimes matches valid-lifetime and max-valid-lifetime at every level: server, shared network, subnet and client class.
var lifetimes = regexp.MustCompile(`"(?:max-)?valid-lifetime"\s*:\s*(\d+)`)

// LongestLease returns the longest finite lease time that Kea's configuration allows, in seconds.
func LongestLease(text *FlatConfig) (longest uint32) {
	unset := uint32(defaultLifetime)
	r := scan.Reader{Src: text.Text, Trailing: true, Octets: true}
	server := func() error {
		from := r.Pos
		err := r.Members(scan.Members{"valid-lifetime": func() error {
			unset = 0
			return r.Skip()
		}})
		for _, m := range lifetimes.FindAllSubmatch(r.Src[from:r.Pos], -1) {
			if n, err := strconv.ParseUint(string(m[1]), 10, 32); err == nil && uint32(n) != binding.Infinity {
				longest = max(longest, uint32(n))
			}
		}
		return err
	}
	_ = r.Members(scan.Members{text.Server().Spell("Dhcp6"): server}) // ReadLinks reports the error
	return max(longest, unset)
}
