package admin

import (
	"context"
	"fmt"

	"github.com/leasehold/leasehold/fsm/binding"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// catchUp waits until this node has everything that was acknowledged before the call. If it cannot, the
// list shows what this node has: operators need lists most when something is wrong.
func (s *Service) catchUp(ctx context.Context) {
	v, err := s.node.StoreView(ctx)
	if err != nil {
		s.log.Debug("cannot get the newest state; listing what this node has", "error", err)
		return
	}
	v.Release()
}

// Sources lists the sources that have sent leases to the cluster, with the reports of their agents.
func (s *Service) Sources(ctx context.Context, r *adminv1.SourcesRequest) (*adminv1.SourcesResponse, error) {
	if !r.GetForwarded() { // a forwarded call needs only the reports
		s.catchUp(ctx)
	}
	return s.listSources(ctx, r.GetForwarded()), nil
}

// KnownSources is like Sources, but lists this node's current state without first catching up with the leader.
func (s *Service) KnownSources(ctx context.Context) *adminv1.SourcesResponse {
	return s.listSources(ctx, false)
}

func (s *Service) listSources(ctx context.Context, forwarded bool) *adminv1.SourcesResponse {
	out := &adminv1.SourcesResponse{}
	sources, _ := s.served()
	states := sources.Sources()
	for _, x := range states {
		p := &adminv1.Source{Name: x.Name, Bindings: x.Bindings, LastBatchMs: int64(x.LastBatch), LastResyncMs: int64(x.LastResync), Resyncing: x.Resyncing || x.Sweeping}
		p.Ipv4 = x.Family == binding.IPv4
		if n := len(x.Epochs); n > 0 {
			p.Epoch, p.Sequence = x.Epochs[n-1].Epoch, x.Epochs[n-1].Applied
		}
		out.Sources = append(out.Sources, p)
	}
	s.addAgents(ctx, forwarded, out)
	s.addDoubt(out, states)
	return out
}

// Links lists all links with their prefixes, relays, pools and numbers of clients.
func (s *Service) Links(ctx context.Context, _ *adminv1.LinksRequest) (*adminv1.LinksResponse, error) {
	s.catchUp(ctx)
	view := s.node.ServedView()
	defer view.Release()
	links := view.Links()
	out := &adminv1.LinksResponse{}
	var client binding.Client
	for id := range links.All() {
		if ctx.Err() != nil {
			return nil, fmt.Errorf("count clients of links: %w", context.Cause(ctx))
		}
		l := &adminv1.Link{Representative: links.Representative(id).String(), Labels: links.Labels(id), Pools: binding.FormatPools(links.Pools(id))}
		for _, p := range links.Prefixes(id) {
			l.Prefixes = append(l.Prefixes, p.String())
		}
		for _, a := range links.Relays(id) {
			l.Relays = append(l.Relays, a.String())
		}
		for c := view.Select(binding.Query{By: binding.ByLinkAddress, Links: []binding.LinkID{id}, Family: binding.AnyFamily}); c.Next(&client); {
			l.Clients++
		}
		if l.Clients > 0 || links.Configured(id) { // the store keeps a removed link as long as its ended leases
			out.Links = append(out.Links, l)
		}
	}
	return out, nil
}
