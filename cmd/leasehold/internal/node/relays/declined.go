package relays

import (
	"maps"
	"net/netip"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// NoteSources takes the agents' counts of declined addresses, which then count as used. The store cannot tell them: there a decline is the end of
// a lease.
func (s *Service) NoteSources(sources *adminv1.SourcesResponse) {
	if sources == nil || sources.GetAgentsMissing() != "" {
		return
	}
	declined := map[netip.Prefix]uint64{}
	for _, source := range sources.GetSources() {
		for _, a := range source.GetAgents() {
			for link, n := range a.GetDeclined() {
				if first, err := netip.ParsePrefix(link); err == nil && a.GetConnected() {
					declined[first] = max(declined[first], n) // the servers of a pair have the same
				}
			}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.declined = declined
}

// declinedPools has the use of those address pools that have declined addresses, by PoolCount.Prefix.
type declinedPools map[string]*adminv1.PoolCount

// countDeclined adds the declined addresses to the pools of a census, which may be nil.
func (s *Service) countDeclined(c *census) declinedPools {
	if c == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	pools := declinedPools{}
	for first, n := range s.declined {
		id, ok := findDefinedLink(c.table, first)
		if !ok {
			continue
		}
		for _, p := range c.poolUse(id) {
			if p.GetKind() != diagnose.Prefixes {
				p = proto.CloneOf(p)
				p.Declined = pools[p.GetPrefix()].GetDeclined() + n // the subnets of a shared network count together
				p.Used, pools[p.GetPrefix()] = min((float64(p.GetLeases())+float64(p.GetDeclined()))/p.GetSize(), 1), p
			}
		}
	}
	return pools
}

// replaceIn returns a copy of use that counts the declined addresses, the fullest pools first.
func (d declinedPools) replaceIn(use []*adminv1.PoolCount) []*adminv1.PoolCount {
	use = slices.Clone(use)
	for i, p := range use {
		if with := d[p.GetPrefix()]; with != nil && with.GetKind() == p.GetKind() {
			use[i] = with
		}
	}
	slices.SortFunc(use, fullerFirst)
	return use
}

// addTo is replaceIn for the list of the fullest pools, which others may enter by their declined addresses.
func (d declinedPools) addTo(fullest []*adminv1.PoolCount) []*adminv1.PoolCount {
	return firstN(slices.Compact(d.replaceIn(slices.AppendSeq(slices.Clone(fullest), maps.Values(d)))), maxFullest)
}
