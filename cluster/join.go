package cluster

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/storage"
	"github.com/leasehold/leasehold/cluster/membership"
	"github.com/leasehold/leasehold/cluster/transport"
)

// maxLag is how many log entries a non-voter may be behind and still count as caught up.
const maxLag = 256

// Join admits a new node as a non-voter, or updates the address of an existing member. This node must be the leader. If r.Voter is true, the
// node is promoted to voter once it has caught up. If r.Voter is false and the node is a voter, it becomes a non-voter. If a new node has
// the address of an existing member, Join assumes that the member's disk was wiped, and removes the member first. In a cluster of
// three or five voters, the new node then gets that vote at once.
//
// Errors: ErrNotLeader, ErrInvalid, ErrWrongCluster, ErrRemoved, ErrLastVoter, ErrQuorum, ErrTooOld, ErrUnknown.
func (n *Node) Join(ctx context.Context, r JoinRequest) (clusterID string, err error) {
	if err := r.check(); err != nil {
		return "", fmt.Errorf("join: %w", err)
	}
	defer n.beginAdmission()()
	if err := n.accepting(); err != nil {
		return "", fmt.Errorf("join: %w", err)
	}
	if err := n.sameCluster(r.ClusterID); err != nil {
		return "", fmt.Errorf("join: %w", err)
	}
	servers, _, err := n.configuration()
	if err != nil {
		return "", fmt.Errorf("join: %w", err)
	}
	known, member := find(servers, r.ID)
	if !member && r.ClusterID != "" {
		return "", fmt.Errorf("join: node %s: %w", r.ID, n.confirmRemoval(ctx, r.ID))
	}
	if err := n.canRead(ctx, r); err != nil {
		return "", fmt.Errorf("join: %w", err)
	}
	n.learn(r)
	if !member || known.Address != r.place().address() {
		if err := n.place(ctx, r, servers, known, member); err != nil {
			return "", fmt.Errorf("join: %w", err)
		}
	}
	if member && known.Suffrage == raft.Voter && !r.Voter {
		if err := n.demote(ctx, r.ID, servers); err != nil {
			return "", fmt.Errorf("join: %w", err)
		}
	}
	return n.ClusterID(), nil
}

// confirmRemoval returns ErrRemoved for a node that is not in the leader's membership, once that membership is committed: a node that gets
// this error never tries to join again. Raft does not say which entry has the membership, so the whole log up to now must be committed, in
// the same term.
func (n *Node) confirmRemoval(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.RaftStallTimeout)
	defer cancel()
	term, last := n.Term(), n.raft.Load().LastIndex()
	if err := n.sm.Wait(ctx, last); err != nil {
		return fmt.Errorf("%w: its removal is not committed yet: %w", ErrUnknown, err)
	}
	if _, member := n.server(id); member || n.Term() != term {
		return fmt.Errorf("%w: the membership changed during the check", ErrUnknown)
	}
	return fmt.Errorf("%w: it can join again only with an empty data directory", ErrRemoved)
}

// check returns what is wrong with a node's request to join, before Node.Join or a recovery uses it.
func (r *JoinRequest) check() error {
	if !storage.ValidID(r.ID) {
		return fmt.Errorf("%w: node id %q is not a UUID", ErrInvalid, r.ID)
	}
	for _, a := range []string{r.RaftAddress, r.GRPCAddress} {
		if host, port, err := net.SplitHostPort(a); err != nil || strings.Contains(a, transport.AddressEnd) || host == "" || port == "" || port == "0" || len(a) > 255 {
			return fmt.Errorf("%w: address %q, want host:port", ErrInvalid, a)
		}
	}
	if len(r.Name) > 64 {
		return fmt.Errorf("%w: name of %d octets, want at most 64", ErrInvalid, len(r.Name))
	}
	return nil
}

// place returns the addresses and the name of the node that asks to join, as the Raft configuration is to have them.
func (r *JoinRequest) place() place {
	return place{raft: r.RaftAddress, grpc: r.GRPCAddress, name: r.Name}
}

// learn remembers the addresses of a node that asks to join, and whether it wants a vote, even if gossip does not hear the node.
func (n *Node) learn(r JoinRequest) {
	n.voteRequests.Store(r.ID, r.Voter)
	if n.deps.Discovery != nil && r.ID != n.ID() {
		n.deps.Discovery.Learn(membership.Peer{ID: r.ID, Name: r.Name, RaftAddress: r.RaftAddress, GRPCAddress: r.GRPCAddress, Voter: r.Voter})
	}
}

// place puts the node into the replicated membership at its address.
func (n *Node) place(ctx context.Context, r JoinRequest, servers []raft.Server, known raft.Server, member bool) error {
	var there []raft.Server // the other members at its Raft address
	for _, s := range servers {
		if placeOf(s.Address).raft == r.RaftAddress && string(s.ID) != r.ID {
			if err := n.isGone(ctx, s); err != nil {
				return err
			}
			there = append(there, s)
		}
	}
	if !member {
		there = replaced(there, r.place())
	}
	for _, s := range there {
		if err := n.displace(ctx, s, r, member); err != nil {
			return err
		}
	}
	voters, err := n.voters()
	if err != nil {
		return err
	}
	// With an even number of voters, one more does not enlarge the majority. So it costs nothing if that one has yet to catch up.
	inheritsVote := !member && r.Voter && len(voters)%2 == 0 && slices.ContainsFunc(there, func(s raft.Server) bool { return s.Suffrage == raft.Voter })
	if err := n.ask(ctx, func(rf *raft.Raft) raft.Future {
		id, addr := raft.ServerID(r.ID), r.place().address()
		if member && known.Suffrage == raft.Voter || inheritsVote {
			return rf.AddVoter(id, addr, 0, n.cfg.RaftStallTimeout)
		}
		return rf.AddNonvoter(id, addr, 0, n.cfg.RaftStallTimeout)
	}); err != nil {
		return changeError("add member "+r.ID, err)
	}
	n.log.Info("added a member, or changed its address", "id", r.ID, "name", r.Name, "address", r.RaftAddress, "was_member", member)
	return nil
}

// replaced returns the members that a new node has replaced, out of those with its Raft address. There can be several, if a member has
// moved to the address of another. Then the new node has replaced the member with the same gRPC address and the same name, or else those
// with one of the two. The disks of the others were not wiped, so they may still have their data, and they stay members.
func replaced(there []raft.Server, by place) []raft.Server {
	if len(there) < 2 {
		return there
	}
	if i := slices.IndexFunc(there, func(s raft.Server) bool { return s.Address == by.address() }); i >= 0 {
		return there[i : i+1]
	}
	return slices.DeleteFunc(there, func(s raft.Server) bool {
		p := placeOf(s.Address)
		return p.grpc != by.grpc && p.name != by.name
	})
}

// displace makes room for a node at the address of another member, which does not answer there. If the node is new, it has replaced that
// member, which is removed. If the node is a member itself, it has moved to this address. The other one then stays a member until it
// reports its new address. Raft refuses two members with the same address (which includes the name), so until then the other one gets its
// id as its name.
func (n *Node) displace(ctx context.Context, other raft.Server, by JoinRequest, member bool) error {
	if !member {
		n.log.Warn("a node with a new id joins at the address of a member; removing that member", "removed", other.ID, "id", by.ID, "address", by.RaftAddress)
		return n.remove(ctx, string(other.ID))
	}
	p := by.place()
	if other.Address != p.address() {
		return nil
	}
	p.name = string(other.ID)
	if err := n.ask(ctx, func(rf *raft.Raft) raft.Future {
		return rf.AddNonvoter(other.ID, p.address(), 0, n.cfg.RaftStallTimeout) // a voter keeps its vote
	}); err != nil {
		return changeError("change the address of member "+string(other.ID), err)
	}
	return nil
}

// isGone returns an error if the member still answers at its Raft address: then no other node may take that address.
func (n *Node) isGone(ctx context.Context, s raft.Server) error {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.HeartbeatTimeout)
	defer cancel()
	_, leader := n.raft.Load().LeaderWithID()
	m := n.member(s, leader, n.peers())
	if d, err := n.describe(ctx, m); err == nil && d.RaftAddress == m.RaftAddress {
		return fmt.Errorf("%w: raft address %s belongs to member %s (%s), which still answers", ErrInvalid, m.RaftAddress, m.Name, m.ID)
	}
	return nil
}

// admit promotes non-voters that want a vote, once they have stayed caught up for PromoteAfter. A voter that is far behind would enlarge the
// quorum without helping to commit.
func (n *Node) admit(ctx context.Context) {
	since := map[string]time.Duration{} // instant since when a non-voter has been caught up
	for pause(ctx, n.cfg.AdmitInterval) {
		peers := n.peers()
		var waiting []Member
		for _, m := range n.Members() {
			wish, asked := n.voteRequests.Load(m.ID)
			if !m.Voter && (asked && wish == true || !asked && peers[m.ID].Voter) {
				waiting = append(waiting, m)
			}
		}
		caughtUp := map[string]time.Duration{}
		for d := range n.describeAll(ctx, waiting) {
			if d.AppliedIndex+maxLag < n.raft.Load().CommitIndex() || d.Fresh < 0 || d.Fresh > n.readyStaleness() {
				continue
			}
			at, ok := since[d.Member.ID]
			if !ok {
				at = n.instant()
			}
			caughtUp[d.Member.ID] = at
			if n.instant()-at >= n.cfg.PromoteAfter {
				n.promote(ctx, d.Member)
			}
		}
		since = caughtUp
	}
}

func (n *Node) promote(ctx context.Context, m Member) {
	defer n.beginAdmission()()
	s, ok := n.server(m.ID) // it may have been removed or have moved meanwhile
	if !ok || s.Suffrage == raft.Voter || n.accepting() != nil {
		return
	}
	if err := n.ask(ctx, func(r *raft.Raft) raft.Future { return r.AddVoter(s.ID, s.Address, 0, n.cfg.RaftStallTimeout) }); err != nil {
		n.log.Warn("cannot give a member its vote yet; retrying", "id", m.ID, "name", m.Name, "error", changeError("add voter", err))
		return
	}
	n.log.Info("member has a vote now", "id", m.ID, "name", m.Name)
}

// demote removes a member's vote. A leader that is to lose its own vote first hands over leadership; the next leader then removes it.
func (n *Node) demote(ctx context.Context, id string, servers []raft.Server) error {
	if err := n.checkQuorumWithout(ctx, id, servers); err != nil {
		return fmt.Errorf("remove the vote of %s: %w", id, err)
	}
	if id == n.ID() {
		to, err := n.transfer(ctx, "")
		if err != nil {
			return fmt.Errorf("hand over leadership before giving up the vote: %w", err)
		}
		return fmt.Errorf("%w: handed over to %s before giving up the vote", ErrNotLeader, to.Name)
	}
	if err := n.ask(ctx, func(r *raft.Raft) raft.Future { return r.DemoteVoter(raft.ServerID(id), 0, n.cfg.RaftStallTimeout) }); err != nil {
		return changeError("remove the vote of "+id, err)
	}
	n.log.Info("member no longer has a vote, as it requested", "id", id)
	return nil
}
