package relays

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/node/renewals"
	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// linkCount returns the lease counts and the pool use of a link. It returns nil if the link has no prefix.
func (c *census) linkCount(id binding.LinkID, declined declinedPools) *adminv1.LinkCount {
	prefixes := c.table.Prefixes(id)
	if len(prefixes) == 0 {
		return nil
	}
	l := &adminv1.LinkCount{Prefix: prefixes[0].String(), Labels: firstN(c.table.Labels(id), maxListed)}
	on := cmp.Or(c.ofLink(id).links[id], &linkCount{})
	l.Leases, l.WithoutRelayData, l.Pools = on.leases, on.withoutRelayData, firstN(binding.FormatPools(c.table.Pools(id)), maxListed)
	if l.Name, l.PoolUse = c.table.Name(id), declined.replaceIn(c.poolUse(id)); len(l.PoolUse) > 0 {
		l.PoolUsed = l.PoolUse[0].GetUsed()
	}
	return l
}

// CountLinks returns the counts of each link, by this node's copy of the leases.
func (s *Service) CountLinks(ctx context.Context, r *adminv1.CountLinksRequest) (*adminv1.CountLinksResponse, error) {
	c, out := s.getCensus(ctx, false, listTimeout), &adminv1.CountLinksResponse{}
	if c == nil {
		return nil, status.Error(codes.Unavailable, "the node has not counted the leases yet")
	}
	declined := s.countDeclined(c)
	wanted, _ := netip.ParsePrefix(r.GetPrefix()) // no link has what is no prefix
	for id := range c.table.All() {
		if r.GetPrefix() != "" && cmp.Or(c.table.Prefixes(id)...) != wanted {
			continue
		}
		if l := c.linkCount(id, declined); l != nil {
			out.Links = append(out.Links, l)
		}
	}
	if r.GetPrefix() != "" {
		history := s.counter.renewals.History(func(p renewals.Place) bool { return p.Link == wanted })
		if len(out.Links) == 0 && history.GetWatched() > 0 { // no source defines it, and its leases have ended
			out.Links = append(out.Links, &adminv1.LinkCount{Prefix: wanted.String()})
		}
		for _, l := range out.Links {
			l.Renewals = history
		}
	}
	slices.SortFunc(out.Links, func(a, b *adminv1.LinkCount) int {
		return cmp.Or(cmp.Compare(b.GetPoolUsed(), a.GetPoolUsed()), cmp.Compare(a.GetPrefix(), b.GetPrefix()))
	})
	return out, nil
}
