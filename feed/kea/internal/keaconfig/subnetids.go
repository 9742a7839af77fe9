package keaconfig

import (
	"net/netip"
	"strconv"

	"github.com/gaissmai/bart"
)

// Subnet is a subnet as a lease names it.
type Subnet struct {
	Prefix netip.Prefix
	ID     []byte // as text; empty if the configuration gives none
}

// SubnetIndex finds the subnet in which Kea would have a lease.
type SubnetIndex struct{ byPrefix, byPool, byRelay bart.Table[*Subnet] }

// ReadSubnets reads the subnets of a configuration. The error is a *ConfigError.
func ReadSubnets(text *FlatConfig) (*SubnetIndex, error) {
	c, err := readConfig(text)
	if err != nil {
		return nil, err
	}
	x := new(SubnetIndex)
	for _, s := range c.subnets {
		found := &Subnet{Prefix: s.prefix}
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

// OfAddress returns the subnet that has an address, or nil.
func (x *SubnetIndex) OfAddress(a netip.Addr) *Subnet {
	s, _ := x.byPrefix.Lookup(a)
	return s
}

// OfDelegated returns the subnet that has a delegated prefix in a pool, or nil. A reserved prefix is in none: then the first address that shows
// a link decides.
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
