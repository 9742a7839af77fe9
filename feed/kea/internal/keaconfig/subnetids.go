package keaconfig

import (
	"net/netip"
	"strconv"

	"github.com/gaissmai/bart"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Subnet is a subnet of Kea's configuration, with the id by which leases refer to it.
type Subnet struct {
	Prefix netip.Prefix
	ID     []byte // in decimal digits; empty if the configuration gives no id

	ranges []binding.Range
	twin   *Subnet // an earlier subnet with the same prefix. For Kea, 192.0.2.0/24 and 192.0.2.1/24 are two subnets
}

// SubnetIndex finds the subnet of Kea's configuration that an address or a delegated prefix belongs to.
type SubnetIndex struct {
	byPrefix, byPool, byRelay bart.Table[*Subnet]
	delegatedLengths          *bart.Table[int]
}

// ReadSubnets reads the subnets of a configuration. The error is a *ConfigError.
func ReadSubnets(text *FlatConfig) (*SubnetIndex, error) {
	c, err := readConfig(text)
	if err != nil {
		return nil, err
	}
	x := &SubnetIndex{delegatedLengths: &c.delegatedLengths}
	for _, s := range c.subnets {
		found := &Subnet{Prefix: s.prefix, ranges: binding.MergeRanges(s.ranges)}
		found.twin, _ = x.byPrefix.Get(s.prefix)
		if s.id != 0 {
			found.ID = strconv.AppendUint(nil, uint64(s.id), 10)
		}
		x.byPrefix.Insert(s.prefix, found)
		for _, pool := range s.pools {
			x.byPool.Insert(pool, found)
		}
		for _, a := range s.relays {
			x.byRelay.Insert(netip.PrefixFrom(a, a.BitLen()), found)
		}
	}
	return x, nil
}

// OfAddress returns the subnet that contains the address, or nil. If subnets overlap, OfAddress prefers a subnet that has the address in a pool.
func (x *SubnetIndex) OfAddress(a netip.Addr) *Subnet {
	for _, s := range x.byPrefix.Supernets(netip.PrefixFrom(a, a.BitLen())) {
		for ; s != nil; s = s.twin {
			if binding.InRanges(s.ranges, a) {
				return s
			}
		}
	}
	s, _ := x.byPrefix.Lookup(a)
	return s
}

// HasOtherLength reports whether a delegated prefix lies in a pool that delegates prefixes of another length.
func (x *SubnetIndex) HasOtherLength(p netip.Prefix) bool {
	length, _ := x.delegatedLengths.Lookup(p.Addr())
	return length != 0 && length != p.Bits()
}

// OfDelegated returns the subnet with a pool that contains the delegated prefix p. A reserved prefix may be in no pool. OfDelegated then tries the
// addresses in onLink in order, and returns the first subnet that lists the address as a relay or contains it. If that fails too, it returns nil.
func (x *SubnetIndex) OfDelegated(p netip.Prefix, onLink ...netip.Addr) *Subnet {
	if s, found := x.byPool.Lookup(p.Addr()); found {
		return s
	}
	for _, a := range onLink {
		for _, table := range []*bart.Table[*Subnet]{&x.byRelay, &x.byPrefix} {
			if s, found := table.Lookup(a); found {
				return s
			}
		}
	}
	return nil
}
