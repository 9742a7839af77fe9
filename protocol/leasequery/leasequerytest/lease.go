package leasequerytest

import (
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Now is the cluster time in most tests: 2026-03-01T12:00:00.5Z.
const Now binding.Time = 1772366400500

// NowBase is Now as OPTION_LQ_BASE_TIME: seconds since 2000, rounded down.
const NowBase = 1772366400 - 946684800

// Prefix parses a prefix, or an address as a /128 prefix. It panics if s is neither.
func Prefix(s string) netip.Prefix {
	if p, err := netip.ParsePrefix(s); err == nil {
		return p
	}
	return netip.PrefixFrom(netip.MustParseAddr(s), 128)
}

// DefineLink returns a binding.Change that defines a link with the given name, prefixes and relay addresses. Tests apply it to the real
// store.
func DefineLink(name string, prefixes []string, relays ...string) binding.Change {
	l := &binding.Link{Label: name, Names: []string{name}}
	for _, p := range prefixes {
		l.Prefixes = append(l.Prefixes, netip.MustParsePrefix(p))
	}
	for _, r := range relays {
		l.Relays = append(l.Relays, netip.MustParseAddr(r))
	}
	return binding.Change{Event: binding.DefineLink, Link: l}
}

// Lease returns a binding.Change that adds a binding. Tests apply it to the real store. The preferred lifetime is 3,600 seconds, the valid
// lifetime is 7,200 seconds, and the client's last transaction was 100 seconds before Now.
func Lease(kind binding.Kind, prefix, duid string, chain binding.Chain, options ...[]byte) binding.Change {
	return binding.Change{Event: binding.Upsert, Binding: binding.Binding{
		Kind: kind, Prefix: Prefix(prefix), DUID: []byte(duid), IAID: 1, Preferred: 3600, Valid: 7200,
		LastTransaction: Now - 100_000, Chain: chain, Options: Cat(options...),
	}}
}

// Leased returns the OPTION_IAADDR that a test should expect in an answer at the time Now, if the address was added with Lease. Both
// lifetimes are 100 seconds shorter than those that Lease sets.
func Leased(a string) []byte { return IAAddr(a, 3500, 7100) }

// Delegated returns the OPTION_IAPREFIX that a test should expect in an answer at the time Now, if the prefix was added with Lease. Both
// lifetimes are 100 seconds shorter than those that Lease sets.
func Delegated(p string) []byte { return IAPrefix(p, 3500, 7100) }
