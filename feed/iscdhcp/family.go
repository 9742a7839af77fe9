package iscdhcp

import (
	"errors"
	"fmt"
	"maps"
	"slices"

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

// configuredFamily is the family of the subnets in dhcpd's configuration; 0 if it has both, or cannot be read.
func (s *Source) configuredFamily() ingestv1.Family {
	c, err := readConfigOf(s.config.Config, 0)
	if err != nil || c.subnets > 0 && len(c.v4.Prefixes) > 0 {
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
		switch configured := f.source.configuredFamily(); {
		case family == 0:
			family = configured
		case configured == ipv6:
			return &incompleteError{f.source.config.Leases, ErrIPv4}
		}
	}
	f.source.claim(family)
	return nil
}

// failoverStates has this server's state in each of its failover pairs, by the pair's name.
type failoverStates map[string]string

// failover reads a block "failover peer NAME state" behind its "{".
func (p *recordParser) failover(name token) {
	for s, ok := p.statement(); ok && !s.close; s, ok = p.statement() {
		if s.is("my") && len(s.words) > 2 {
			p.pairs[string(name.text)] = string(s.words[2].keyword())
		}
	}
}

var errCutOff = errors.New("its partner may give leases that this server does not get, so this agent cannot tell which addresses are free")

// cutOff returns an error if the server may not hear of its partner's leases. In the state partner-down an operator has said that there are none.
func (states failoverStates) cutOff() error {
	for _, name := range slices.Sorted(maps.Keys(states)) {
		if state := states[name]; state != "normal" && state != "partner-down" {
			return fmt.Errorf("dhcpd is in the state %.40s in the failover pair %.60s: %w", state, name, errCutOff)
		}
	}
	return nil
}
