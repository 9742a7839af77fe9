package admin

import (
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/partial"
)

// A node that has started alone answers relays from another state than Raft's. Operators must see that one.

// partialAnswerer is a Node that gives partial answers.
type partialAnswerer interface {
	PartialStatus() partial.Status
	ServedView() *store.View
	Replayed() (*fsm.FSM, binding.Time)
}

// servedView returns the state from which relays get answers. The caller must release it.
func (s *Service) servedView() *store.View {
	if n := s.optional.partialAnswerer; n != nil {
		return n.ServedView()
	}
	return s.node.StaleView()
}

// served returns the sources and the time of the state from which relays get answers.
func (s *Service) served() (Sources, binding.Time) {
	if n := s.optional.partialAnswerer; n != nil {
		if m, now := n.Replayed(); m != nil {
			return m, now
		}
	}
	return s.sources, s.node.Now()
}

// servedTime returns the time of served.
func (s *Service) servedTime() binding.Time {
	_, now := s.served()
	return now
}

// isStale reports whether the node cannot prove that it is up to date.
func (s *Service) isStale() bool {
	n := s.optional.partialAnswerer
	return n != nil && n.PartialStatus() != partial.Status{}
}
