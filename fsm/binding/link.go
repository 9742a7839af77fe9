package binding

import (
	"fmt"
	"net/netip"
)

// Limits on one link's definition.
const (
	MaxLinkPrefixes = 1024
	MaxLinkRelays   = 1024
	MaxLinkNames    = 1024
	MaxLinkPools    = 1024
)

// Link is the definition of one link in a source's configuration (Kea: a subnet, or a whole shared network). A link is identified by its
// set of prefixes: sources that define the same set share one link. All prefixes and addresses of a link have the same address family. An
// IPv4 link is one subnet.
type Link struct {
	Label    string         // the name that operators see; unique within the source
	Names    []string       // the values of Binding.LinkName that refer to this link (Kea: subnet ids)
	Prefixes []netip.Prefix // the link's prefixes: at least one, without host bits
	Relays   []netip.Addr   // addresses that relays on this link use as link-address
	Pools    []netip.Prefix // pools of delegated prefixes (Kea: pd-pools) or of IPv4 addresses, without host bits

	// Complete means that Prefixes and Relays cover every lease on the link: they contain either the leased address or the link-address of
	// the lease's relay. A lease may carry the name of this link without being covered. Then that name is treated as out of date, and the
	// lease is put on another link.
	Complete bool

	// The fields below are only shown to operators. No answer to a query depends on them.

	Title         string  // the link's name in the server's configuration, if Label is not that name
	SharedNetwork string  // IPv4: the source's links with the same value serve the same clients, so their pools count together
	AddressPools  []Range // pools of IPv6 addresses
}

// Validate checks that the link definition may be stored. The error wraps ErrInvalid and names the field.
func (l *Link) Validate() error {
	switch {
	case l.Label == "" || len(l.Label) > MaxLinkName:
		return fmt.Errorf("%w: link label of %d octets, want 1 to %d", ErrInvalid, len(l.Label), MaxLinkName)
	case len(l.Prefixes) == 0 || len(l.Prefixes) > MaxLinkPrefixes:
		return fmt.Errorf("%w: link %q has %d prefixes, want 1 to %d", ErrInvalid, l.Label, len(l.Prefixes), MaxLinkPrefixes)
	case len(l.Relays) > MaxLinkRelays:
		return fmt.Errorf("%w: link %q has %d relay addresses, want at most %d", ErrInvalid, l.Label, len(l.Relays), MaxLinkRelays)
	case len(l.Pools) > MaxLinkPools:
		return fmt.Errorf("%w: link %q has %d pools, want at most %d", ErrInvalid, l.Label, len(l.Pools), MaxLinkPools)
	case len(l.Names) > MaxLinkNames:
		return fmt.Errorf("%w: link %q has %d names, want at most %d", ErrInvalid, l.Label, len(l.Names), MaxLinkNames)
	case len(l.AddressPools) > MaxLinkPools:
		return fmt.Errorf("%w: link %q has %d pools of addresses, want at most %d", ErrInvalid, l.Label, len(l.AddressPools), MaxLinkPools)
	case max(len(l.Title), len(l.SharedNetwork)) > MaxLinkName:
		return fmt.Errorf("%w: link %q: its title or shared network has more than %d octets", ErrInvalid, l.Label, MaxLinkName)
	}
	family := l.Family()
	for _, r := range l.AddressPools {
		if family != IPv6 || !r.Is6() {
			return fmt.Errorf("%w: link %q: address pool %v-%v: want a range of IPv6 addresses, on an IPv6 link", ErrInvalid, l.Label, r.First, r.Last)
		}
	}
	for _, p := range l.Prefixes {
		if err := validatePrefix(family, p); err != nil {
			return fmt.Errorf("link %q: %w", l.Label, err)
		}
	}
	for _, p := range l.Pools {
		if err := validatePrefix(family, p); err != nil {
			return fmt.Errorf("link %q: pool: %w", l.Label, err)
		}
	}
	for _, a := range l.Relays {
		if family == IPv6 && !isGlobal(a) || family == IPv4 && validateAddress4(a) != nil {
			return fmt.Errorf("%w: link %q: relay address %v is not a global %v address", ErrInvalid, l.Label, a, family)
		}
	}
	for _, n := range l.Names {
		if n == "" || len(n) > MaxLinkName {
			return fmt.Errorf("%w: link %q: name of %d octets, want 1 to %d", ErrInvalid, l.Label, len(n), MaxLinkName)
		}
	}
	return nil
}

// Family returns the family of the link's first prefix, or IPv6 if the link has no prefix.
func (l *Link) Family() Family {
	if len(l.Prefixes) == 0 {
		return IPv6
	}
	return FamilyOf(l.Prefixes[0].Addr())
}

// validatePrefix checks a prefix or a pool of a link.
func validatePrefix(f Family, p netip.Prefix) error {
	switch {
	case f == IPv6:
		return validateKey(PD, p)
	case !p.IsValid() || !p.Addr().Is4():
		return fmt.Errorf("%w: prefix %v is not IPv4", ErrInvalid, p)
	case p != p.Masked():
		return fmt.Errorf("%w: prefix %v has bits set after its length", ErrInvalid, p)
	}
	return nil
}
