package feed

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// subnets remembers the links that a source has sent. The agent reports them, so that the leader can compare the subnets of the two servers of a pair.
// The cluster's store cannot be used for that comparison, because it keeps an IPv6 link for the whole source, and not for each server. The zero value
// is ready to use, and is safe for concurrent use.
type subnets struct {
	mu        sync.Mutex
	byLabel   map[string][]string
	resyncing bool
	isStale   bool     // whether byLabel may have changed since s.names was computed
	names     []string // all values of byLabel, sorted
	changed   time.Time
}

// note records a change that defines or removes a link. It ignores all other changes.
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
		pools, _ = binding.AppendPool(pools, text) // the error can be ignored: the cluster refuses a link with an invalid pool
	}
	slices.SortFunc(pools, netip.Prefix.Compare)
	for _, p := range append(binding.FormatPools(pools), l.GetAddressPools()...) {
		names = append(names, "pool "+p)
	}
	for _, id := range l.GetNames() { // the ids must match too: Kea refuses a partner's lease with another subnet id
		names = append(names, "subnet id "+id+" for "+slices.Min(l.GetPrefixes()))
	}
	s.byLabel[l.GetLabel()] = names
}

// beginResync forgets all links. Call it at the begin of a resync that sends all links again.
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

// reportIfNewer returns the subnets if they have changed after the time "than". Otherwise it returns nil. It also returns the time of
// their last change.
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
