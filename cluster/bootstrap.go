package cluster

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/membership"
	"github.com/leasehold/leasehold/fsm/binding"
)

// maintainMembership keeps the node in a cluster: it creates one with other nodes or joins an existing one, and asks the leader to correct the
// node's address and vote. A node that was removed stays out.
func (n *Node) maintainMembership(ctx context.Context) {
	var watching sync.WaitGroup
	watching.Go(func() { n.watchSuccessors(ctx) })
	defer watching.Wait()
	waits, others := waiting{}, otherClustersLog{}
	for {
		what, err := n.joinOrFound(ctx)
		if errors.Is(err, ErrRemoved) && !n.removed.Swap(true) {
			n.log.Error("node was removed from its cluster; to let it join again, stop it, set cluster.bootstrap_expect: 0 and empty its data directory", "data_dir", n.cfg.DataDir, "error", err)
		} else if ctx.Err() == nil {
			waits.log(n.log, what, err)
		}
		n.setUnclear(err)
		others.look(n)
		wait := n.cfg.JoinInterval
		if !n.hasState.Load() {
			wait /= 4 // the node can do nothing else until it is in a cluster
		}
		if n.removed.Load() || !pause(ctx, wait) {
			return
		}
	}
}

// joinOrFound makes one attempt to join or create a cluster, or to correct this node's entry in the membership. what is the log message
// for an error.
func (n *Node) joinOrFound(ctx context.Context) (what string, err error) {
	servers, _, err := n.configuration()
	if err != nil {
		return "cannot read the membership; retrying", err
	}
	if len(servers) == 0 {
		return n.becomeMember(ctx)
	}
	if !n.hasState.Swap(true) {
		if err := n.announce(); err != nil {
			return "cannot announce this node to others; retrying", err
		}
	}
	me, member := find(servers, n.ID())
	voteIsRight := n.cfg.NonVoter == (me.Suffrage != raft.Voter)
	lonely := n.instant()-time.Duration(max(n.freshAt.Load(), 0)) > n.readyStaleness() // perhaps it was removed
	if member && me.Address == n.ownPlace().address() && voteIsRight && !lonely {
		return "", nil
	}
	// If the node's log no longer lists it, only the leader knows whether that is committed.
	return "the leader has not confirmed this node's address and vote yet; retrying", n.askToJoin(ctx, n.membersToAsk())
}

// membersToAsk returns the members at their addresses in this node's log, and then at the addresses that gossip reports: all other members may
// have moved while this node was down.
func (n *Node) membersToAsk() []Member {
	members, cluster := n.Members(), n.ClusterID()
	for _, p := range n.sortedPeers() {
		moved := slices.ContainsFunc(members, func(m Member) bool { return m.ID == p.ID && m.GRPCAddress != p.GRPCAddress })
		if moved && p.State == membership.Alive && cluster != "" && p.ClusterID == cluster {
			members = append(members, Member{ID: p.ID, Name: p.Name, GRPCAddress: p.GRPCAddress})
		}
	}
	return members
}

// founder is a node that may create the cluster together with this one. view is a digest of the founders that it sees. The node is asked
// directly for the digest, because gossip may be late.
type founder struct {
	membership.Peer
	view string
}

// becomeMember founds or joins a cluster, for a node that is in none.
func (n *Node) becomeMember(ctx context.Context) (what string, err error) {
	var founded []settled
	var fresh []founder
	var silent []error
	for _, p := range n.sortedPeers() {
		m := Member{ID: p.ID, Name: p.Name, GRPCAddress: p.GRPCAddress}
		d, err := n.describe(ctx, m)
		switch {
		case err != nil && p.State == membership.Alive:
			silent = append(silent, fmt.Errorf("ask %s (%s): %w", p.Name, p.ID, err))
			if p.ClusterID != "" {
				founded = append(founded, settled{m, p.ClusterID, true})
			}
		case err != nil: // only remembered, or gone
		case d.HasState:
			founded = append(founded, settled{m, d.ClusterID, false})
		default:
			p.Expect = d.BootstrapExpect
			fresh = append(fresh, founder{p, d.Founders})
		}
	}
	members, err := n.meant(ctx, founded)
	if err != nil {
		return "cannot join a cluster yet; retrying", err
	}
	if len(members) > 0 {
		return "the cluster has not admitted this node yet; retrying", n.askToJoin(ctx, members)
	}
	if len(silent) > 0 { // silent nodes may already have a cluster: do not create a second one
		return "cannot create the cluster yet; retrying", errors.Join(silent...)
	}
	return "cannot create the cluster yet; retrying", n.foundWith(ctx, fresh)
}

func (n *Node) sortedPeers() []membership.Peer {
	var out []membership.Peer
	for _, p := range n.peers() {
		out = append(out, p)
	}
	slices.SortFunc(out, func(a, b membership.Peer) int { return strings.Compare(a.ID, b.ID) })
	return out
}

// joinRequest is this node's request to join the cluster, or to correct its entry in the membership.
func (n *Node) joinRequest() JoinRequest {
	return JoinRequest{
		ID: n.ID(), Name: n.cfg.Name, RaftAddress: n.cfg.RaftAddress, GRPCAddress: n.cfg.GRPCAddress,
		Voter: !n.cfg.NonVoter, ClusterID: n.ClusterID(), MaxLevel: n.sm.MaxLevel(),
	}
}

// askToJoin sends this node's join request to the members, one after the other, until one accepts it.
func (n *Node) askToJoin(ctx context.Context, members []Member) error {
	r := n.joinRequest()
	if n.IsLeader() {
		_, err := n.Join(ctx, r)
		return err
	}
	errs := []error{errors.New("no member has accepted the request to join")}
	for _, p := range members {
		if p.ID == n.ID() || n.deps.Peers == nil {
			continue
		}
		call, cancel := context.WithTimeout(ctx, n.cfg.RaftStallTimeout)
		_, err := n.deps.Peers.Join(call, p.GRPCAddress, r)
		cancel()
		if err == nil || errors.Is(err, ErrRemoved) {
			return err
		}
		errs = append(errs, fmt.Errorf("ask %s (%s) to join: %w", p.Name, p.ID, err))
	}
	return errors.Join(errs...)
}

// foundWith founds a cluster when exactly the expected number of nodes is there, none has state, all expect the same number
// and all see the same founders. All of them then begin with the same configuration, so it does not matter who is first.
func (n *Node) foundWith(ctx context.Context, fresh []founder) error {
	want := n.cfg.BootstrapExpect
	if want == 0 || n.cfg.NonVoter {
		return errors.New("this node never creates a cluster, and none answers yet")
	}
	if n.deps.Discovery != nil && !n.deps.Discovery.Settled() {
		return errNotLooked
	}
	if want == 1 && n.instant() < n.cfg.FoundAlone {
		if late := n.unheard(); len(late) > 0 {
			return fmt.Errorf("%w: nobody answers at %s, which cluster.join names. If nobody does within %v, this node creates a new cluster; "+
				"if it replaces a dead node, set cluster.bootstrap_expect: 0", errUnclear, strings.Join(late, ", "), n.cfg.FoundAlone)
		}
	}
	servers := []raft.Server{{ID: raft.ServerID(n.ID()), Address: n.ownPlace().address()}}
	for _, p := range fresh {
		if !p.Voter || p.State != membership.Alive {
			continue
		}
		if p.Expect != want && p.Expect != 0 {
			return fmt.Errorf("%s (%s) has bootstrap_expect %d, this node %d: set the same number on all nodes", p.Name, p.ID, p.Expect, want)
		}
		if p.Expect == want {
			servers = append(servers, raft.Server{ID: raft.ServerID(p.ID), Address: place{p.RaftAddress, p.GRPCAddress, p.Name}.address()})
		}
	}
	slices.SortFunc(servers, func(a, b raft.Server) int { return strings.Compare(string(a.ID), string(b.ID)) })
	view := foundersView(servers)
	n.founders.Store(&view)
	if len(servers) != want {
		return fmt.Errorf("%s ready to create the cluster, want exactly %d (bootstrap_expect)", binding.FormatCount(len(servers), "node is", "nodes are"), want)
	}
	for _, p := range fresh {
		if _, founds := find(servers, p.ID); founds && p.view != view {
			return fmt.Errorf("%s (%s) does not see the same nodes yet", p.Name, p.ID)
		}
	}
	if err := await(ctx, n.raft.Load().BootstrapCluster(raft.Configuration{Servers: servers}).Error); err != nil {
		return fmt.Errorf("create cluster: %w", err)
	}
	n.hasState.Store(true)
	n.log.Info("creating cluster", "nodes", want)
	return n.announce()
}

// foundersView returns a digest of the founders' ids and addresses. All founders must have the same digest.
func foundersView(servers []raft.Server) string {
	h := fnv.New64a()
	for _, s := range servers {
		fmt.Fprintf(h, "%s %s\n", s.ID, s.Address)
	}
	return fmt.Sprintf("%016x", h.Sum64())
}

// Founding describes which nodes a new node is waiting for before it creates or joins a cluster.
type Founding struct {
	Expect int      // how many nodes create the cluster together; 0 if a cluster exists already, or if this node may only join one
	Nodes  []Member // the nodes that are running, including this one, sorted by name
}

// Founding returns how many nodes this node expects for creating a cluster, and which nodes it has found so far. ok is false if Raft has not
// started yet, or if the node is already in a cluster.
func (n *Node) Founding() (f Founding, ok bool) {
	if _, member := n.server(n.ID()); member || n.ClusterID() != "" || n.raft.Load() == nil {
		return f, false
	}
	if !n.cfg.NonVoter {
		f.Expect = n.cfg.BootstrapExpect
	}
	peers := n.peers()
	peers[n.ID()] = n.self()
	for id, p := range peers {
		if p.HasState {
			f.Expect = 0
		}
		if p.State == membership.Alive || id == n.ID() {
			f.Nodes = append(f.Nodes, Member{ID: id, Name: p.Name, RaftAddress: p.RaftAddress, GRPCAddress: p.GRPCAddress, Voter: p.Voter, Gossip: membership.Alive})
		}
	}
	sortMembers(f.Nodes)
	return f, true
}

// joiningPatience is how long a node may take to join a cluster before it warns: people often start the nodes one after the other.
const joiningPatience = 3 * time.Minute

// waiting remembers why a node is not in a cluster yet, or why the cluster still has its old address or vote.
type waiting struct {
	since  time.Time // zero: all is well
	logged string    // the error that was logged last
	warned bool      // whether it was logged as a warning
}

// log logs what the node waits for: each reason once, and again as a warning when the node has waited for too long.
func (w *waiting) log(log *slog.Logger, what string, err error) {
	if err == nil {
		*w = waiting{}
		return
	}
	if w.since.IsZero() {
		w.since = time.Now()
	}
	level := slog.LevelInfo
	if time.Since(w.since) >= joiningPatience {
		level = slog.LevelWarn
	}
	if err.Error() == w.logged && (w.warned || level < slog.LevelWarn) {
		return
	}
	w.logged, w.warned = err.Error(), level >= slog.LevelWarn
	log.Log(context.Background(), level, what, "error", err)
}
