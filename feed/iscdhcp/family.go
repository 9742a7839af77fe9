package iscdhcp

import (
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

const (
	ipv6 = ingestv1.Family_FAMILY_IPV6
	ipv4 = ingestv1.Family_FAMILY_IPV4
)

// IPv4 reports whether the source is known to follow dhcpd -4. It is safe for concurrent use.
func (s *Source) IPv4() bool { return s.familyNow() == ipv4 }

// familyNow is the source's family; 0 while it is not known. Once it is, a file of the other one is not used.
func (s *Source) familyNow() ingestv1.Family { return ingestv1.Family(s.family.Load()) }

func (s *Source) claim(f ingestv1.Family) { s.family.CompareAndSwap(0, int32(f)) }

// onlyFamily is the family of the subnets in dhcpd's configuration; 0 if it has both, or if c is nil.
func (c *configReader) onlyFamily() ingestv1.Family {
	if c == nil || c.subnets > 0 && len(c.v4.Prefixes) > 0 {
		return 0
	}
	return c.family
}

// settleFamily learns the family, if it is not known, from a lease file that was read whole, or else from the configuration: a file without
// leases is the same for both. A configuration of IPv6 also rules out a file of IPv4. The other way round, it is only trouble with the links.
func (f *follower) settleFamily() error {
	if f.source.familyNow() != 0 {
		return nil
	}
	family := f.shape.family
	if family != ipv6 {
		switch configured := f.config.read.onlyFamily(); {
		case family == 0:
			family = configured
		case configured == ipv6:
			return &incompleteError{f.source.config.Leases, ErrIPv4}
		}
	}
	f.source.claim(family)
	return nil
}
