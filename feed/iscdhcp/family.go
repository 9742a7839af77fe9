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

// familyNow returns the source's address family, or 0 while it is unknown. Once it is known, a file of the other family is not used.
func (s *Source) familyNow() ingestv1.Family { return ingestv1.Family(s.family.Load()) }

func (s *Source) claim(f ingestv1.Family) { s.family.CompareAndSwap(0, int32(f)) }

// onlyFamily returns the family of the subnets in dhcpd's configuration. It returns 0 if there are subnets of both families, or if c is nil.
func (c *configReader) onlyFamily() ingestv1.Family {
	if c == nil || c.subnets > 0 && len(c.v4.Prefixes) > 0 {
		return 0
	}
	return c.family
}

// detectFamily sets the source's family, if it is unknown. It takes the family from the leases of a complete lease file. If the file has no leases, it
// takes the family from the configuration. An IPv4 file with an IPv6 configuration is refused. An IPv6 file with an IPv4 configuration is used, but the
// source then has no links from the configuration.
func (f *follower) detectFamily() error {
	if f.source.familyNow() != 0 {
		return nil
	}
	family := f.completeness.family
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
