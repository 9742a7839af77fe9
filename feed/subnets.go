package feed

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// subnets remembers the links that a source has sent, so that the leader can compare the servers of a pair. The store cannot do that: an IPv6
// link belongs to the whole source. The zero value is ready, and safe for concurrent use.
type subnets struct {
	mu        sync.Mutex
	byLabel   map[string][]string
	resyncing bool
	isStale   bool     // whether byLabel may have changed since names was made
	names     []string // sorted
	changed   time.Time
}

// note takes a change that is no lease.
func (s *subnets) note(c *ingestv1.Change) {
	l := c.GetDefineLink()
	if l == nil && c.GetRemoveLink() == "" {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byLabel == nil {
		s.byLabel = map[string][]string{}
	}
	delete(s.byLabel, c.GetRemoveLink())
	if s.isStale = true; len(l.GetPrefixes()) == 0 {
		return
	}
	var names []string
	for _, p := range l.GetPrefixes() {
		names = append(names, "subnet "+p)
	}
	var pools []netip.Prefix
	for _, text := range l.GetPools() {
		pools, _ = binding.AppendPool(pools, text) // the cluster refuses a link with a wrong pool
	}
	slices.SortFunc(pools, netip.Prefix.Compare)
	for _, p := range append(binding.FormatPools(pools), l.GetAddressPools()...) {
		names = append(names, "pool "+p)
	}
	for _, id := range l.GetNames() { // Kea refuses a partner's lease if the subnet id differs from its own
		names = append(names, "subnet id "+id+" for "+slices.Min(l.GetPrefixes()))
	}
	s.byLabel[l.GetLabel()] = names
}

// beginResync starts anew for a resync that has the links.
func (s *subnets) beginResync() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.byLabel, s.resyncing, s.isStale = nil, true, true
}

func (s *subnets) endResync() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.resyncing = false
}

// reportIfNewer returns the subnets if they have changed after a time, and else nil. It also returns when they last changed.
func (s *subnets) reportIfNewer(than, now time.Time) (*ingestv1.Subnets, time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isStale && !s.resyncing {
		var names []string
		for _, some := range s.byLabel {
			names = append(names, some...)
		}
		if slices.Sort(names); len(names) > ingestv1.MaxSubnetNames {
			names = nil
		}
		if s.isStale, names = false, slices.Compact(names); !slices.Equal(names, s.names) {
			s.names, s.changed = names, now
		}
	}
	if !s.changed.After(than) {
		return nil, s.changed
	}
	return &ingestv1.Subnets{Names: s.names, AgeMs: milliseconds(now.Sub(s.changed))}, s.changed
}
