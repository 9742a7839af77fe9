package events

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/link"
	"github.com/leasehold/leasehold/fsm/store"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// server is a source whose servers may give out leases. A pushed list is none: it has only the leases that it lists.
type server struct {
	source string
	ipv4   bool
	listed bool // false: it is a server only if it defines links
}

// addPools adds the pools to the batch if they have changed. It checks at most once a second.
func (f *follower) addPools() {
	if !f.request.GetProofs() || time.Since(f.poolsRead) < time.Second {
		return
	}
	view := f.Node.StaleView()
	defer view.Release()
	servers := listServers(view)
	if f.poolsRead = time.Now(); f.pools != nil && f.linksChanged == view.LinksChanged() && slices.Equal(servers, f.servers) {
		return
	}
	f.linksChanged, f.servers = view.LinksChanged(), servers
	if pools := describePools(view.Links(), servers); f.pools == nil || !proto.Equal(pools, f.pools) {
		f.pools, f.batch.Pools = pools, &adminv1.Pools{TimeMs: int64(view.Clock()), Bounds: pools.GetBounds(), Scopes: pools.GetScopes()}
	}
}

func listServers(view *store.View) (servers []server) {
	for _, s := range view.Sources() {
		if status, _ := view.Proofs(s.Name); !status.Pushed && (status.Listed || s.LastResync == 0) {
			servers = append(servers, server{s.Name, s.Family == binding.IPv4, status.Listed})
		}
	}
	return servers
}

func describePools(links *link.Links, servers []server) *adminv1.Pools {
	var all []binding.Range
	scopes := map[string][]binding.Range{}
	for id := range links.All() {
		pools := append(rangesOf(links.Pools(id)), links.AddressPools(id)...)
		all = append(all, pools...)
		add := func(source string, pools []binding.Range) {
			if len(pools) == 0 { // they may only be unknown
				pools = rangesOf(links.Prefixes(id))
			}
			scopes[source] = append(scopes[source], pools...)
		}
		for _, s := range links.Servers(id) {
			add(s.Source, rangesOf(s.Pools))
		}
		for _, s := range servers { // an IPv6 link does not say which of its pools are whose
			if !s.ipv4 && slices.ContainsFunc(links.Labels(id), func(label string) bool { return strings.HasPrefix(label, s.source+"/") }) {
				add(s.source, pools)
			}
		}
	}
	out := &adminv1.Pools{Bounds: boundsOf(all)}
	for _, s := range servers {
		scope := scopes[s.source]
		if len(scope) == 0 && s.listed {
			everything := netip.IPv6Unspecified()
			if s.ipv4 {
				everything = netip.IPv4Unspecified()
			}
			scope = append(scope, binding.RangeOf(netip.PrefixFrom(everything, 0)))
		}
		if len(scope) > 0 {
			out.Scopes = append(out.Scopes, &adminv1.Scope{Source: s.source, Bounds: boundsOf(scope)})
		}
	}
	return out
}

func rangesOf(prefixes []netip.Prefix) (ranges []binding.Range) {
	for _, p := range prefixes {
		ranges = append(ranges, binding.RangeOf(p))
	}
	return ranges
}

func boundsOf(ranges []binding.Range) (bounds [][]byte) {
	for _, r := range binding.MergeRanges(ranges) {
		bounds = append(bounds, r.First.AsSlice(), r.Last.AsSlice())
	}
	return bounds
}
