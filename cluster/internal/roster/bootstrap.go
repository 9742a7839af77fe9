package roster

import (
	"cmp"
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

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/replica"
	"github.com/leasehold/leasehold/cluster/internal/routine"
	"github.com/leasehold/leasehold/cluster/membership"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
)

// Run keeps the node in a cluster: it creates one with other nodes or joins an existing one, and asks the leader to correct the
// node's address and vote. A node that was removed stays out.
func (ro *Roster) Run(ctx context.Context) {
	var watching sync.WaitGroup
	watching.Go(func() { ro.watchSuccessors(ctx) })
	defer watching.Wait()
	waits, others := waitLog{}, otherClustersLog{}
	for {
		what, err := ro.joinOrFound(ctx)
		if errors.Is(err, contract.ErrRemoved) && ro.replica.MarkRemoved() {
			ro.log.Error("node was removed from its cluster; to let it join again, stop it, set cluster.bootstrap_expect: 0 and empty its data directory", "data_dir", ro.cfg.DataDir, "error", err)
		} else if ctx.Err() == nil {
			waits.log(ro.log, what, err)
		}
		ro.setUnclear(err)
		others.look(ro)
		wait := ro.cfg.JoinInterval
		if !ro.replica.HasState() {
			wait /= 4 // the node can do nothing else until it is in a cluster
		}
		if ro.replica.Removed() || !routine.Pause(ctx, wait) {
			return
		}
	}
}

// joinOrFound makes one attempt to join or create a cluster, or to correct this node's entry in the membership. what is the log message
// for an error.
func (ro *Roster) joinOrFound(ctx context.Context) (what string, err error) {
	servers, _, err := ro.replica.Configuration()
	if err != nil {
		return "cannot read the membership; retrying", err
	}
	if len(servers) == 0 {
		return ro.becomeMember(ctx)
	}
	if ro.replica.MarkHasState() {
		if err := ro.replica.Announce(); err != nil {
			return "cannot announce this node to others; retrying", err
		}
	}
	me, member := replica.Find(servers, ro.replica.ID())
	voteIsRight := ro.cfg.NonVoter == (me.Suffrage != raft.Voter)
	lonely := ro.replica.Instant()-ro.confirmedAt() > ro.cfg.FreshFor // perhaps it was removed
	if member && me.Address == ro.replica.Place().Address() && voteIsRight && !lonely {
		return "", nil
	}
	// If the node's log no longer lists it, only the leader knows whether that is committed.
	return "the leader has not confirmed this node's address and vote yet; retrying", ro.askToJoin(ctx, ro.membersToAsk())
}

// membersToAsk returns the members at their addresses in this node's log, and then at the addresses that gossip reports: all other members may
// have moved while this node was down.
func (ro *Roster) membersToAsk() []contract.Member {
	members, cluster := ro.replica.Members(), ro.replica.ClusterID()
	for _, p := range ro.sortedPeers() {
		moved := slices.ContainsFunc(members, func(m contract.Member) bool { return m.ID == p.ID && m.GRPCAddress != p.GRPCAddress })
		if moved && p.State == membership.Alive && cluster != "" && p.ClusterID == cluster {
			members = append(members, contract.Member{ID: p.ID, Name: p.Name, GRPCAddress: p.GRPCAddress})
		}
	}
	return members
}

// founder is a node that may create the cluster together with this one. digest is that of the founders that it sees. The node is asked
// directly for the digest, because gossip may be late.
type founder struct {
	membership.Peer
	digest string
}

// becomeMember founds or joins a cluster, for a node that is in none.
func (ro *Roster) becomeMember(ctx context.Context) (what string, err error) {
	var founded []clustered
	var fresh []founder
	var silent []error
	tooOld := map[string]error{} // by node id
	for _, p := range ro.sortedPeers() {
		m := contract.Member{ID: p.ID, Name: p.Name, GRPCAddress: p.GRPCAddress}
		d, err := ro.survey.Describe(ctx, m)
		if err == nil && d.MaxLevel < fsm.FloorLevel {
			tooOld[p.ID] = fmt.Errorf("%w: node %s (%s) runs a release before %s: upgrade it first (docs/upgrade.md)", contract.ErrTooOld, p.Name, p.ID, fsm.FloorRelease)
		}
		switch {
		case err != nil && p.State == membership.Alive:
			silent = append(silent, fmt.Errorf("ask %s (%s): %w", p.Name, p.ID, err))
			if p.ClusterID != "" {
				founded = append(founded, clustered{m, p.ClusterID, true})
			}
		case err != nil: // only remembered, or gone
		case d.HasState:
			founded = append(founded, clustered{m, d.ClusterID, false})
		default:
			p.Expect = d.BootstrapExpect
			fresh = append(fresh, founder{p, d.Founders})
		}
	}
	members, err := ro.meant(ctx, founded)
	for _, m := range members {
		err = cmp.Or(err, tooOld[m.ID])
	}
	if err != nil {
		return "cannot join a cluster yet; retrying", err
	}
	if len(members) > 0 {
		return "the cluster has not admitted this node yet; retrying", ro.askToJoin(ctx, members)
	}
	if len(silent) > 0 { // silent nodes may already have a cluster: do not create a second one
		return "cannot create the cluster yet; retrying", errors.Join(silent...)
	}
	for _, f := range fresh {
		if err := tooOld[f.ID]; err != nil {
			return "cannot create the cluster yet; retrying", err
		}
	}
	return "cannot create the cluster yet; retrying", ro.foundWith(ctx, fresh)
}

func (ro *Roster) sortedPeers() []membership.Peer {
	var out []membership.Peer
	for _, p := range ro.replica.Gossiped() {
		out = append(out, p)
	}
	slices.SortFunc(out, func(a, b membership.Peer) int { return strings.Compare(a.ID, b.ID) })
	return out
}

// joinRequest is this node's request to join the cluster, or to correct its entry in the membership.
func (ro *Roster) joinRequest() contract.JoinRequest {
	return contract.JoinRequest{
		ID: ro.replica.ID(), Name: ro.cfg.Name, RaftAddress: ro.cfg.RaftAddress, GRPCAddress: ro.cfg.GRPCAddress,
		Voter: !ro.cfg.NonVoter, ClusterID: ro.replica.ClusterID(), MaxLevel: ro.sm.MaxLevel(),
	}
}

// askToJoin sends this node's join request to the members, one after the other, until one accepts it.
func (ro *Roster) askToJoin(ctx context.Context, members []contract.Member) error {
	r := ro.joinRequest()
	if ro.accepting() == nil {
		_, err := ro.Join(ctx, r)
		return err
	}
	errs := []error{errors.New("no member has accepted the request to join")}
	for _, p := range members {
		if p.ID == ro.replica.ID() || ro.peers == nil {
			continue
		}
		call, cancel := context.WithTimeout(ctx, ro.cfg.RaftStallTimeout)
		_, err := ro.peers.Join(call, p.GRPCAddress, r)
		cancel()
		if err == nil || errors.Is(err, contract.ErrRemoved) {
			return err
		}
		errs = append(errs, fmt.Errorf("ask %s (%s) to join: %w", p.Name, p.ID, err))
	}
	return errors.Join(errs...)
}

// foundWith founds a cluster when exactly the expected number of nodes is there, none has state, all expect the same number
// and all see the same founders. All of them then begin with the same configuration, so it does not matter who is first.
func (ro *Roster) foundWith(ctx context.Context, fresh []founder) error {
	want := ro.cfg.BootstrapExpect
	if want == 0 || ro.cfg.NonVoter {
		return errors.New("this node never creates a cluster, and none answers yet")
	}
	if ro.discovery != nil && !ro.discovery.Settled() {
		return errNotLooked
	}
	if want == 1 && ro.replica.Instant() < ro.cfg.FoundAlone {
		if late := ro.unheard(); len(late) > 0 {
			return fmt.Errorf("%w: nobody answers at %s, which cluster.join names. If nobody does within %v, this node creates a new cluster; "+
				"if it replaces a dead node, set cluster.bootstrap_expect: 0", errUnclear, strings.Join(late, ", "), ro.cfg.FoundAlone)
		}
	}
	servers := []raft.Server{{ID: raft.ServerID(ro.replica.ID()), Address: ro.replica.Place().Address()}}
	for _, p := range fresh {
		if !p.Voter || p.State != membership.Alive {
			continue
		}
		if p.Expect != want && p.Expect != 0 {
			return fmt.Errorf("%s (%s) has bootstrap_expect %d, this node %d: set the same number on all nodes", p.Name, p.ID, p.Expect, want)
		}
		if p.Expect == want {
			servers = append(servers, raft.Server{ID: raft.ServerID(p.ID), Address: contract.Place{Raft: p.RaftAddress, GRPC: p.GRPCAddress, Name: p.Name}.Address()})
		}
	}
	slices.SortFunc(servers, func(a, b raft.Server) int { return strings.Compare(string(a.ID), string(b.ID)) })
	digest := foundersDigest(servers)
	ro.founders.Store(&digest)
	if len(servers) != want {
		return fmt.Errorf("%s ready to create the cluster, want exactly %d (bootstrap_expect)", binding.FormatCount(len(servers), "node is", "nodes are"), want)
	}
	for _, p := range fresh {
		if _, founds := replica.Find(servers, p.ID); founds && p.digest != digest {
			return fmt.Errorf("%s (%s) does not see the same nodes yet", p.Name, p.ID)
		}
	}
	if err := routine.Await(ctx, ro.replica.Raft().BootstrapCluster(raft.Configuration{Servers: servers}).Error); err != nil {
		return fmt.Errorf("create cluster: %w", err)
	}
	ro.replica.MarkHasState()
	ro.log.Info("creating cluster", "nodes", want)
	return ro.replica.Announce()
}

// foundersDigest returns a digest of the founders' ids and addresses. All founders must have the same digest.
func foundersDigest(servers []raft.Server) string {
	h := fnv.New64a()
	for _, s := range servers {
		fmt.Fprintf(h, "%s %s\n", s.ID, s.Address)
	}
	return fmt.Sprintf("%016x", h.Sum64())
}

// Founding describes which nodes a new node is waiting for before it creates or joins a cluster.
type Founding struct {
	Expect int               // how many nodes create the cluster together; 0 if a cluster exists already, or if this node may only join one
	Nodes  []contract.Member // the nodes that are running, including this one, sorted by name
}

// Founding returns how many nodes this node expects for creating a cluster, and which nodes it has found so far. ok is false if Raft has not
// started yet, or if the node is already in a cluster.
func (ro *Roster) Founding() (f Founding, ok bool) {
	if _, member := ro.replica.Server(ro.replica.ID()); member || ro.replica.ClusterID() != "" || ro.replica.Raft() == nil {
		return f, false
	}
	if !ro.cfg.NonVoter {
		f.Expect = ro.cfg.BootstrapExpect
	}
	peers := ro.replica.Gossiped()
	peers[ro.replica.ID()] = ro.replica.Self()
	for id, p := range peers {
		if p.HasState {
			f.Expect = 0
		}
		if p.State == membership.Alive || id == ro.replica.ID() {
			f.Nodes = append(f.Nodes, contract.Member{ID: id, Name: p.Name, RaftAddress: p.RaftAddress, GRPCAddress: p.GRPCAddress, Voter: p.Voter, Gossip: membership.Alive})
		}
	}
	contract.SortMembers(f.Nodes)
	return f, true
}

// joiningPatience is how long a node may take to join a cluster before it warns: people often start the nodes one after the other.
const joiningPatience = 3 * time.Minute

// waitLog remembers why a node is not in a cluster yet, or why the cluster still has its old address or vote.
type waitLog struct {
	since  time.Time // zero: all is well
	logged string    // the error that was logged last
	warned bool      // whether it was logged as a warning
}

// log logs what the node waits for: each reason once, and again as a warning when the node has waited for too long.
func (w *waitLog) log(log *slog.Logger, what string, err error) {
	if err == nil {
		*w = waitLog{}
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
