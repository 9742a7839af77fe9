package ingest

import (
	"fmt"
	"net/netip"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/typed"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// optionVSS is OPTION_VSS (RFC 6607 3): which virtual network a relay serves; 255 is the type of the global one.
const (
	optionVSS = 68
	vssGlobal = 255
)

// upsert converts a feeder's lease to a change. A lease of a virtual network is not stored, because answers would put its route into the wrong
// network. Instead it ends the same client's binding in the global network, if there is one.
func (c *converter) upsert(l *ingestv1.Lease, held int64) (fsm.Change, *changeError) {
	kind, prefix, bad := key(l.GetKind(), l.GetAddress(), l.GetPrefixLength())
	if bad != nil {
		return fsm.Change{}, bad
	}
	out := fsm.Change{AgeMS: age(l.GetAgeMs(), held), Event: binding.Upsert, Binding: binding.Binding{
		Kind: kind, Prefix: prefix, DUID: l.GetDuid(), IAID: l.GetIaid(), Preferred: min(l.GetPreferred(), l.GetValid()), Valid: l.GetValid(),
		Stamp: l.GetStamp(), LinkName: c.keep(l.GetLinkName()), Options: l.GetOptions(),
	}}
	b := &out.Binding
	vpn, bad := c.chain(b, l)
	if bad != nil || !vpn {
		return out, bad
	}
	if err := b.Validate(); err != nil {
		return out, &changeError{field: invalidField(&out.Change), err: err}
	}
	c.refused, c.refusedKey = c.refused+1, b.Key()
	out.Change = binding.Change{Event: binding.End, Reason: binding.Deleted,
		Binding: binding.Binding{Kind: kind, Prefix: prefix, DUID: b.DUID, IAID: b.IAID}}
	return out, nil
}

// keep copies a text of a feeder's lease into memory that is valid until the next batch.
func (c *converter) keep(s string) []byte {
	start := len(c.octets)
	c.octets = append(c.octets, s...)
	return c.octets[start:len(c.octets):len(c.octets)]
}

// chain encodes the relay chain of a feeder's lease and reports whether it belongs to a virtual network.
func (c *converter) chain(b *binding.Binding, l *ingestv1.Lease) (vpn bool, bad *changeError) {
	sender, bad := parseAddress("relay_sender", l.GetRelaySender())
	if bad != nil {
		return false, bad
	}
	c.levels = c.levels[:0]
	octets := chainHeader
	for i, r := range l.GetRelays() {
		level, bad := parseLevel(i, r)
		if bad != nil {
			return false, bad
		}
		vpn = vpn || inVirtualNetwork(level.Options)
		octets += levelHeader + len(level.Options)
		if i < binding.MaxHops {
			c.levels = append(c.levels, level)
		}
	}
	if len(l.GetRelays()) > binding.MaxHops || octets > binding.MaxChain {
		c.chainless++
		return vpn, nil
	}
	start := len(c.octets)
	c.octets = binding.AppendChain(c.octets, sender, c.levels)
	b.Chain = binding.Chain(c.octets[start:len(c.octets):len(c.octets)])
	return vpn, nil
}

// Octets of a chain's encoding (binding.Chain) beside the options.
const (
	chainHeader = 16
	levelHeader = 1 + 16 + 16 + 2
)

func parseLevel(i int, r *ingestv1.RelayLevel) (l binding.Level, bad *changeError) {
	if r.GetHopCount() > 255 {
		return l, newChangeError(fmt.Sprintf("relays[%d].hop_count", i), "%d, want at most 255", r.GetHopCount())
	}
	l = binding.Level{HopCount: uint8(r.GetHopCount()), Options: r.GetOptions()}
	l.Link, bad = parseAddress("link_address", r.GetLinkAddress())
	if bad == nil {
		l.Peer, bad = parseAddress("peer_address", r.GetPeerAddress())
	}
	if bad != nil {
		bad.field = fmt.Sprintf("relays[%d].%s", i, bad.field)
	}
	return l, bad
}

// inVirtualNetwork reports whether a relay's options in a feeder's lease say that it serves another network than the global
// one (RFC 6607 3).
func inVirtualNetwork(options []byte) bool {
	for code, v := range binding.Options(options) {
		if code == optionVSS && (len(v) == 0 || v[0] != vssGlobal) {
			return true
		}
	}
	return false
}

func end(e *ingestv1.End, held int64) (fsm.Change, *changeError) {
	kind, prefix, bad := key(e.GetKind(), e.GetAddress(), e.GetPrefixLength())
	if bad != nil {
		return fsm.Change{}, bad
	}
	reason, bad := parseReason(e.GetReason())
	return fsm.Change{AgeMS: age(e.GetAgeMs(), held), Event: binding.End, Reason: reason,
		Binding: binding.Binding{Kind: kind, Prefix: prefix, DUID: e.GetDuid(), IAID: e.GetIaid(), Stamp: e.GetStamp()}}, bad
}

func parseReason(r ingestv1.Reason) (binding.State, *changeError) {
	switch r {
	case ingestv1.Reason_REASON_DELETED:
		return binding.Deleted, nil
	case ingestv1.Reason_REASON_EXPIRED:
		return binding.Expired, nil
	case ingestv1.Reason_REASON_RELEASED:
		return binding.Released, nil
	case ingestv1.Reason_REASON_DECLINED:
		return binding.Declined, nil
	}
	return 0, newChangeError("reason", "%v", r)
}

func defineLink(in *ingestv1.Link) (*binding.Link, *changeError) {
	l := &binding.Link{Label: in.GetLabel(), Names: in.GetNames(), Complete: in.GetComplete(), Title: in.GetTitle(), SharedNetwork: in.GetSharedNetwork()}
	switch {
	case len(in.GetAddressPools()) > binding.MaxLinkPools:
		return nil, newChangeError("define_link.address_pools", "%d, want at most %d", len(in.GetAddressPools()), binding.MaxLinkPools)
	case len(in.GetPools()) > binding.MaxLinkPools:
		return nil, newChangeError("define_link.pools", "%d, want at most %d", len(in.GetPools()), binding.MaxLinkPools)
	case len(in.GetPrefixes()) > binding.MaxLinkPrefixes:
		return nil, newChangeError("define_link.prefixes", "%d, want at most %d", len(in.GetPrefixes()), binding.MaxLinkPrefixes)
	case len(in.GetRelays()) > binding.MaxLinkRelays:
		return nil, newChangeError("define_link.relays", "%d, want at most %d", len(in.GetRelays()), binding.MaxLinkRelays)
	}
	for i, s := range in.GetPrefixes() {
		p, err := netip.ParsePrefix(s)
		if err != nil {
			return nil, newChangeError(fmt.Sprintf("define_link.prefixes[%d]", i), "link %q: %w", l.Label, err)
		}
		l.Prefixes = append(l.Prefixes, p)
	}
	for i, s := range in.GetRelays() {
		a, err := netip.ParseAddr(s)
		if err != nil {
			return nil, newChangeError(fmt.Sprintf("define_link.relays[%d]", i), "link %q: %w", l.Label, err)
		}
		l.Relays = append(l.Relays, a)
	}
	for i, s := range in.GetAddressPools() {
		r, err := typed.Range6(s)
		if err != nil {
			return nil, newChangeError(fmt.Sprintf("define_link.address_pools[%d]", i), "link %q: %w", l.Label, err)
		}
		l.AddressPools = append(l.AddressPools, r)
	}
	for i, s := range in.GetPools() {
		var err error
		l.Pools, err = binding.AppendPool(l.Pools, s)
		if err != nil {
			return nil, newChangeError(fmt.Sprintf("define_link.pools[%d]", i), "link %q: %w", l.Label, err)
		}
	}
	return l, nil
}

// key reads the kind and prefix of a lease that a feeder sent.
func key(k ingestv1.Kind, octets []byte, length uint32) (binding.Kind, netip.Prefix, *changeError) {
	if len(octets) != 16 {
		return 0, netip.Prefix{}, newChangeError("address", "%d octets, want 16", len(octets))
	}
	a := netip.AddrFrom16([16]byte(octets))
	switch k {
	case ingestv1.Kind_KIND_NA:
		return binding.NA, netip.PrefixFrom(a, 128), nil
	case ingestv1.Kind_KIND_TA:
		return binding.TA, netip.PrefixFrom(a, 128), nil
	case ingestv1.Kind_KIND_PD:
		if length > 128 {
			return 0, netip.Prefix{}, newChangeError("prefix_length", "%d, want at most 128", length)
		}
		return binding.PD, netip.PrefixFrom(a, int(length)), nil
	}
	return 0, netip.Prefix{}, newChangeError("kind", "%v", k)
}

// maxAge bounds an age in either direction, in milliseconds: a hundred years.
const maxAge = 100 * 365 * 24 * 3600 * 1000

// age returns the age of a lease's last transaction in milliseconds, including the time for which its batch was held.
func age(ms, held int64) int64 { return min(max(ms, -maxAge), maxAge) + held }
