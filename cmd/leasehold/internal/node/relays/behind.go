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

// LeasesBehind is an admin.FindRelayLeases. It finds the leases that ListRelays counts for a name, so that no list can differ from the count.
//
// It takes a census of its own: an older one would lack the paths that are new in the view.
func (s *Service) LeasesBehind(ctx context.Context, view *store.View, name string) (*admin.RelayLeases, error) {
	roster, records := s.currentRoster(), s.fetchRecords(ctx, false, listTimeout)
	if name == "" || len(joinRelays(roster, records, nil, time.Now()).named(name)) == 0 {
		return nil, status.Errorf(codes.NotFound, "no relay of the policy has the name %.80q, and no node remembers a query of one: `leasehold relays` lists all", name)
	}
	count := newRenewalCount(view, nil)
	count.hurries = true // somebody waits, and no older census will do
	c := countFamilies(ctx, count)
	if c == nil {
		return nil, status.FromContextError(ctx.Err()).Err()
	}
	if max(len(c.paths), len(c.ipv4.paths)) == maxPaths {
		return nil, status.Errorf(codes.ResourceExhausted, "the leases have more than %d different links and relays, so some count for no relay", maxPaths)
	}
	return c.leasesOf(joinRelays(roster, records, c, time.Now()).named(name)), nil
}

// leasesOf returns the leases that matchLeases has found for any of the relays.
func (c *census) leasesOf(relays []*relay) *admin.RelayLeases {
	out, links := &admin.RelayLeases{}, map[binding.LinkID]bool{}
	var paths [2]map[int]bool
	var wholeLinks [2]map[binding.LinkID]bool
	for n := range paths {
		counted := c.ofFamily(n == 1)
		paths[n], wholeLinks[n] = map[int]bool{}, map[binding.LinkID]bool{}
		for _, x := range relays {
			for _, i := range x.families[n].paths {
				paths[n][i], links[counted.paths[i].link] = true, true
			}
			for _, id := range x.families[n].wholeLinks {
				wholeLinks[n][id], links[id] = true, true
			}
		}
		out.Count += counted.leasesOn(slices.Collect(maps.Keys(paths[n])))
		for id := range wholeLinks[n] {
			if on := counted.links[id]; on != nil {
				out.Count += on.withoutRelayData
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
			return wholeLinks[n][id]
		}
		key, _ = appendPathKey(key[:0], id, e, relayID4)
		return paths[n][c.ofFamily(n == binding.IPv4).known[string(key)]]
	}
	return out
}
