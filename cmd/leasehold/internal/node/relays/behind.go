package relays

import (
	"context"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cluster/admin"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
)

// LeasesBehind implements admin.FindRelayLeases. It finds the same leases that ListRelays counts for the relay with that name, so that lists and counts
// always agree.
func (s *Service) LeasesBehind(ctx context.Context, view *store.View, name string) (*admin.RelayLeases, error) {
	roster, records := s.currentRoster(), s.fetchRecords(ctx, false, listTimeout)
	if name == "" || len(joinRelays(roster, records, nil, time.Now()).named(name)) == 0 {
		return nil, status.Errorf(codes.NotFound, "no relay of the policy has the name %.80q, and no node remembers a query of one: `leasehold relays` lists all", name)
	}
	c := s.counter.getAtOnce(ctx, view)
	if c == nil {
		return nil, status.FromContextError(ctx.Err()).Err()
	}
	if c.isFull() {
		return nil, status.Errorf(codes.ResourceExhausted, "the leases have more than %d different links and relays, so some count for no relay", maxPaths)
	}
	return c.leasesOf(joinRelays(roster, records, c, time.Now()).named(name)), nil
}

// claims holds the leases that matchLeases has assigned to a set of relays. Index 0 is for IPv6, and index 1 is for IPv4.
type claims [2]struct {
	paths      map[int]bool
	wholeLinks map[binding.LinkID]bool
}

func claimsOf(relays []*relay) *claims {
	var all claims
	for n := range all {
		all[n].paths, all[n].wholeLinks = map[int]bool{}, map[binding.LinkID]bool{}
		for _, x := range relays {
			for _, i := range x.families[n].paths {
				all[n].paths[i] = true
			}
			for _, id := range x.families[n].wholeLinks {
				all[n].wholeLinks[id] = true
			}
		}
	}
	return &all
}

// cover reports whether the claims include all leases of the relay x.
func (all *claims) cover(x *relay, c *census) bool {
	for n, claimed := range all {
		lacksLink := func(id binding.LinkID) bool {
			on := c.ofFamily(n == 1).links[id]
			return !claimed.wholeLinks[id] && on != nil && on.withoutRelayData > 0
		}
		if f := &x.families[n]; slices.ContainsFunc(f.paths, func(i int) bool { return !claimed.paths[i] }) || slices.ContainsFunc(f.wholeLinks, lacksLink) {
			return false
		}
	}
	return true
}

// leasesOf returns the leases that matchLeases has found for any of the relays.
func (c *census) leasesOf(relays []*relay) *admin.RelayLeases {
	out, all, links := &admin.RelayLeases{}, claimsOf(relays), map[binding.LinkID]bool{}
	for n, claimed := range all {
		counted := c.ofFamily(n == 1)
		for i := range claimed.paths {
			out.Count, links[counted.paths[i].link] = out.Count+counted.paths[i].leases, true
		}
		for id := range claimed.wholeLinks {
			if on := counted.links[id]; on != nil {
				out.Count, links[id] = out.Count+on.withoutRelayData, true
			}
		}
	}
	out.Links = slices.Sorted(maps.Keys(links))
	var key []byte
	out.Has = func(id binding.LinkID, e *binding.Entry) bool {
		if e.State != binding.Active {
			return false
		}
		n := binding.FamilyOf(e.Prefix.Addr())
		relayID4, relayed := readRelayData(e)
		if !relayed {
			return all[n].wholeLinks[id]
		}
		key, _ = appendPathKey(key[:0], id, e, relayID4)
		return all[n].paths[c.ofFamily(n == binding.IPv4).known[string(key)]]
	}
	return out
}
