package admin

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/partial"
)

// A node that has started alone answers relays from another state than Raft's. Operators must see that one.

// served returns the sources and the time of the state from which relays get answers.
func (s *Service) served() (Sources, binding.Time) {
	if m, now := s.node.Replayed(); m != nil {
		return m, now
	}
	return s.sources, s.node.Now()
}

// servedTime returns the time of served.
func (s *Service) servedTime() binding.Time {
	_, now := s.served()
	return now
}

// isStale reports whether the node cannot prove that it is up to date.
func (s *Service) isStale() bool { return s.node.PartialStatus() != partial.Status{} }
