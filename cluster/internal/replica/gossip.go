package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/cluster/internal/routine"
	"github.com/leasehold/leasehold/cluster/membership"
)

// Gossiped returns every other node that gossip knows, by id.
func (rep *Replica) Gossiped() map[string]membership.Peer {
	out := map[string]membership.Peer{}
	if rep.deps.Discovery != nil {
		for _, p := range rep.deps.Discovery.Peers() {
			out[p.ID] = p
		}
	}
	return out
}

// Self returns the data that this node announces by gossip.
func (rep *Replica) Self() membership.Peer {
	id := rep.identity()
	return membership.Peer{
		ID: id.NodeID, Name: rep.cfg.Name, RaftAddress: rep.cfg.RaftAddress, GRPCAddress: rep.cfg.GRPCAddress,
		Expect: rep.cfg.BootstrapExpect, Voter: !rep.cfg.NonVoter, HasState: rep.hasState.Load(), ClusterID: id.ClusterID,
		Stopping: rep.draining.Load() && !rep.failed.Load(),
	}
}

// Announce sends what has changed about this node by gossip.
func (rep *Replica) Announce() error {
	if rep.deps.Discovery == nil {
		return nil
	}
	rep.announcing <- struct{}{} // or an older announcement could replace that of a stop
	defer func() { <-rep.announcing }()
	if err := rep.deps.Discovery.Announce(rep.Self()); err != nil {
		return fmt.Errorf("announce node: %w", err)
	}
	return nil
}

// Discover runs the gossip, and restarts it after a failure. The node continues meanwhile, because gossip gives only hints.
func (rep *Replica) Discover(ctx context.Context) {
	if rep.deps.Discovery == nil {
		return
	}
	for logged := ""; ctx.Err() == nil; routine.Pause(ctx, rep.cfg.JoinInterval) {
		began := time.Now()
		err := rep.deps.Discovery.Run(ctx)
		if err == nil || ctx.Err() != nil {
			logged = ""
			continue
		}
		if now := gossipTrouble(err); now != logged || time.Since(began) > gossipWorked {
			rep.log.Error("gossip failed; trying again until it works", "error", err)
			logged = now
		}
	}
}

// gossipWorked is how long gossip must run to count as working: a failure after that is a new one, and is logged again.
const gossipWorked = 2 * time.Minute

// gossipTrouble is an error of gossip without the parts that differ at each attempt, so that the same trouble is logged once: the text of a
// DNS error has the local port of the query.
func gossipTrouble(err error) string {
	if e, ok := errors.AsType[*net.DNSError](err); ok {
		return fmt.Sprintf("%s %t", e.Name, e.IsNotFound)
	}
	return err.Error()
}

// FollowNames keeps the addresses of the other members' host names known until ctx ends: the failure that takes the leader may take DNS, too.
// A node that starts without DNS has the addresses that gossip has saved. A finding reports names that do not resolve.
func (rep *Replica) FollowNames(ctx context.Context) {
	rep.deps.Names.Run(ctx, func() (addresses []string) {
		for _, p := range rep.Gossiped() {
			if at, err := netip.ParseAddrPort(p.GossipAddress); err == nil {
				rep.deps.Names.Hint(p.RaftAddress, at.Addr())
				rep.deps.Names.Hint(p.GRPCAddress, at.Addr())
			}
		}
		for _, m := range rep.Members() {
			if m.ID != rep.ID() {
				addresses = append(addresses, m.RaftAddress, m.GRPCAddress)
			}
		}
		return addresses
	}, slog.New(slog.DiscardHandler))
}
