package cluster

import (
	"context"
	"log/slog"
	"net/netip"
)

// followNames keeps the addresses of the other members' host names known until ctx ends: the failure that takes the leader may take DNS, too.
// A node that starts without DNS has the addresses that gossip has saved. A finding reports names that do not resolve.
func (n *Node) followNames(ctx context.Context) {
	n.deps.Names.Run(ctx, func() (addresses []string) {
		for _, p := range n.peers() {
			if at, err := netip.ParseAddrPort(p.GossipAddress); err == nil {
				n.deps.Names.Hint(p.RaftAddress, at.Addr())
				n.deps.Names.Hint(p.GRPCAddress, at.Addr())
			}
		}
		for _, m := range n.Members() {
			if m.ID != n.ID() {
				addresses = append(addresses, m.RaftAddress, m.GRPCAddress)
			}
		}
		return addresses
	}, slog.New(slog.DiscardHandler))
}
