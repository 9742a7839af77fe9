package roster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/replica"
	"github.com/leasehold/leasehold/cluster/internal/routine"
	"github.com/leasehold/leasehold/cluster/internal/survey"
	"github.com/leasehold/leasehold/cluster/membership"
)

// maxLag is how many log entries a non-voter may be behind and still count as caught up.
const maxLag = 256

// Join admits a new node as a non-voter, or updates the address of an existing member. This node must be the leader. If r.Voter is true, the
// node is promoted to voter once it has caught up. If r.Voter is false and the node is a voter, it becomes a non-voter. If a new node has
// the address of an existing member, Join assumes that the member's disk was wiped, and removes the member first. In a cluster of
// three or five voters, the new node then gets that vote at once.
//
// Errors: ErrNotLeader, ErrInvalid, ErrWrongCluster, ErrRemoved, ErrLastVoter, ErrQuorum, ErrTooOld, ErrUnknown.
func (ro *Roster) Join(ctx context.Context, r contract.JoinRequest) (clusterID string, err error) {
	if err := contract.CheckRequest(r); err != nil {
		return "", fmt.Errorf("join: %w", err)
	}
	defer ro.replica.BeginMemberChange()()
	if err := ro.accepting(); err != nil {
		return "", fmt.Errorf("join: %w", err)
	}
	if err := ro.replica.SameCluster(r.ClusterID); err != nil {
		return "", fmt.Errorf("join: %w", err)
	}
	servers, _, err := ro.replica.Configuration()
	if err != nil {
		return "", fmt.Errorf("join: %w", err)
	}
	known, member := replica.Find(servers, r.ID)
	if !member && r.ClusterID != "" {
		return "", fmt.Errorf("join: node %s: %w", r.ID, ro.confirmRemoval(ctx, r.ID))
	}
	if err := ro.canRead(ctx, r); err != nil {
		return "", fmt.Errorf("join: %w", err)
	}
	ro.learn(r)
	if !member || known.Address != contract.PlaceOfRequest(r).Address() {
		if err := ro.enlist(ctx, r, servers, known, member); err != nil {
			return "", fmt.Errorf("join: %w", err)
		}
	}
	if member && known.Suffrage == raft.Voter && !r.Voter {
		if err := ro.demote(ctx, r.ID, servers); err != nil {
			return "", fmt.Errorf("join: %w", err)
		}
	}
	return ro.replica.ClusterID(), nil
}

// confirmRemoval returns ErrRemoved for a node that is not in the leader's membership, once that membership is committed: a node that gets
// this error never tries to join again. Raft does not say which entry has the membership, so the whole log up to now must be committed, in
// the same term.
func (ro *Roster) confirmRemoval(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, ro.cfg.RaftStallTimeout)
	defer cancel()
	term, last := ro.replica.Term(), ro.replica.Raft().LastIndex()
	if err := ro.sm.Wait(ctx, last); err != nil {
		return fmt.Errorf("%w: its removal is not committed yet: %w", contract.ErrUnknown, err)
	}
	if _, member := ro.replica.Server(id); member || ro.replica.Term() != term {
		return fmt.Errorf("%w: the membership changed during the check", contract.ErrUnknown)
	}
	return fmt.Errorf("%w: it can join again only with an empty data directory", contract.ErrRemoved)
}

// canRead returns an error if a node cannot read the format level in which the cluster writes its log. A node that asks to join itself says
// which levels it reads. If an operator adds it, the request does not say that, so the node is asked.
func (ro *Roster) canRead(ctx context.Context, r contract.JoinRequest) error {
	active := ro.sm.Level()
	if r.MaxLevel == 0 {
		ctx, cancel := context.WithTimeout(ctx, survey.Timeout)
		defer cancel()
		d, err := ro.survey.Describe(ctx, contract.Member{ID: r.ID, GRPCAddress: r.GRPCAddress})
		if err != nil { // not wrapped: the operator must not get the gRPC status of that call
			return fmt.Errorf("%w: cannot ask node %s (%s) at %s which format levels it reads; check that it runs and that this is its address: %v", contract.ErrInvalid, r.Name, r.ID, r.GRPCAddress, err)
		}
		r.MaxLevel = d.MaxLevel
	}
	if r.MaxLevel < active {
		return fmt.Errorf("%w: node %s (%s) reads format levels up to %d, the cluster is at level %d: run the same version as the other nodes",
			contract.ErrTooOld, r.Name, r.ID, r.MaxLevel, active)
	}
	return nil
}

// learn remembers the addresses of a node that asks to join, and whether it wants a vote, even if gossip does not hear the node.
func (ro *Roster) learn(r contract.JoinRequest) {
	ro.voteRequests.Store(r.ID, r.Voter)
	if ro.discovery != nil && r.ID != ro.replica.ID() {
		ro.discovery.Learn(membership.Peer{ID: r.ID, Name: r.Name, RaftAddress: r.RaftAddress, GRPCAddress: r.GRPCAddress, Voter: r.Voter})
	}
}

// enlist puts the node into the replicated membership at its address.
func (ro *Roster) enlist(ctx context.Context, r contract.JoinRequest, servers []raft.Server, known raft.Server, member bool) error {
	var there []raft.Server // the other members at its Raft address
	for _, s := range servers {
		if contract.PlaceOf(s.Address).Raft == r.RaftAddress && string(s.ID) != r.ID {
			if err := ro.isGone(ctx, s); err != nil {
				return err
			}
			there = append(there, s)
		}
	}
	if !member {
		there = replaced(there, contract.PlaceOfRequest(r))
	}
	for _, s := range there {
		if err := ro.displace(ctx, s, r, member); err != nil {
			return err
		}
	}
	voters, err := ro.replica.Voters()
	if err != nil {
		return err
	}
	// With an even number of voters, one more does not enlarge the majority. So it costs nothing if that one has yet to catch up.
	inheritsVote := !member && r.Voter && len(voters)%2 == 0 && slices.ContainsFunc(there, func(s raft.Server) bool { return s.Suffrage == raft.Voter })
	if err := ro.replica.Ask(ctx, func(rf *raft.Raft) raft.Future {
		id, addr := raft.ServerID(r.ID), contract.PlaceOfRequest(r).Address()
		if member && known.Suffrage == raft.Voter || inheritsVote {
			return rf.AddVoter(id, addr, 0, ro.cfg.RaftStallTimeout)
		}
		return rf.AddNonvoter(id, addr, 0, ro.cfg.RaftStallTimeout)
	}); err != nil {
		return changeError("add member "+r.ID, err)
	}
	ro.log.Info("added a member, or changed its address", "id", r.ID, "name", r.Name, "address", r.RaftAddress, "was_member", member)
	return nil
}

// replaced returns the members that a new node has replaced, out of those with its Raft address. There can be several, if a member has
// moved to the address of another. Then the new node has replaced the member with the same gRPC address and the same name, or else those
// with one of the two. The disks of the others were not wiped, so they may still have their data, and they stay members.
func replaced(there []raft.Server, by contract.Place) []raft.Server {
	if len(there) < 2 {
		return there
	}
	if i := slices.IndexFunc(there, func(s raft.Server) bool { return s.Address == by.Address() }); i >= 0 {
		return there[i : i+1]
	}
	return slices.DeleteFunc(there, func(s raft.Server) bool {
		p := contract.PlaceOf(s.Address)
		return p.GRPC != by.GRPC && p.Name != by.Name
	})
}

// displace makes room for a node at the address of another member, which does not answer there. If the node is new, it has replaced that
// member, which is removed. If the node is a member itself, it has moved to this address. The other one then stays a member until it
// reports its new address. Raft refuses two members with the same address (which includes the name), so until then the other one gets its
// id as its name.
func (ro *Roster) displace(ctx context.Context, other raft.Server, by contract.JoinRequest, member bool) error {
	if !member {
		ro.log.Warn("a node with a new id joins at the address of a member; removing that member", "removed", other.ID, "id", by.ID, "address", by.RaftAddress)
		return ro.remove(ctx, string(other.ID))
	}
	p := contract.PlaceOfRequest(by)
	if other.Address != p.Address() {
		return nil
	}
	p.Name = string(other.ID)
	if err := ro.replica.Ask(ctx, func(rf *raft.Raft) raft.Future {
		return rf.AddNonvoter(other.ID, p.Address(), 0, ro.cfg.RaftStallTimeout) // a voter keeps its vote
	}); err != nil {
		return changeError("change the address of member "+string(other.ID), err)
	}
	return nil
}

// isGone returns an error if the member still answers at its Raft address: then no other node may take that address.
func (ro *Roster) isGone(ctx context.Context, s raft.Server) error {
	ctx, cancel := context.WithTimeout(ctx, ro.cfg.HeartbeatTimeout)
	defer cancel()
	_, leader := ro.replica.Raft().LeaderWithID()
	m := ro.replica.MemberOf(s, leader, ro.replica.Gossiped())
	if d, err := ro.survey.Describe(ctx, m); err == nil && d.RaftAddress == m.RaftAddress {
		return fmt.Errorf("%w: raft address %s belongs to member %s (%s), which still answers", contract.ErrInvalid, m.RaftAddress, m.Name, m.ID)
	}
	return nil
}

// Promote runs on the leader until ctx ends. It gives non-voters the vote that they want, once they have stayed caught up for PromoteAfter.
// A voter that is far behind would enlarge the quorum without helping to commit.
func (ro *Roster) Promote(ctx context.Context) {
	since := map[string]time.Duration{} // instant since when a non-voter has been caught up
	for routine.Pause(ctx, ro.cfg.AdmitInterval) {
		peers := ro.replica.Gossiped()
		var waiting []contract.Member
		for _, m := range ro.replica.Members() {
			wish, asked := ro.voteRequests.Load(m.ID)
			if !m.Voter && (asked && wish == true || !asked && peers[m.ID].Voter) {
				waiting = append(waiting, m)
			}
		}
		caughtUp := map[string]time.Duration{}
		for d := range ro.survey.DescribeAll(ctx, waiting) {
			if d.AppliedIndex+maxLag < ro.replica.Raft().CommitIndex() || d.Fresh < 0 || d.Fresh > ro.cfg.FreshFor {
				continue
			}
			at, ok := since[d.Member.ID]
			if !ok {
				at = ro.replica.Instant()
			}
			caughtUp[d.Member.ID] = at
			if ro.replica.Instant()-at >= ro.cfg.PromoteAfter {
				ro.giveVote(ctx, d.Member)
			}
		}
		since = caughtUp
	}
}

func (ro *Roster) giveVote(ctx context.Context, m contract.Member) {
	defer ro.replica.BeginMemberChange()()
	s, ok := ro.replica.Server(m.ID) // it may have been removed or have moved meanwhile
	if !ok || s.Suffrage == raft.Voter || ro.accepting() != nil {
		return
	}
	if err := ro.replica.Ask(ctx, func(r *raft.Raft) raft.Future { return r.AddVoter(s.ID, s.Address, 0, ro.cfg.RaftStallTimeout) }); err != nil {
		ro.log.Warn("cannot give a member its vote yet; retrying", "id", m.ID, "name", m.Name, "error", changeError("add voter", err))
		return
	}
	ro.log.Info("member has a vote now", "id", m.ID, "name", m.Name)
}

// demote removes a member's vote. A leader that is to lose its own vote first hands over leadership; the next leader then removes it.
func (ro *Roster) demote(ctx context.Context, id string, servers []raft.Server) error {
	if err := ro.checkQuorumWithout(ctx, id, servers); err != nil {
		return fmt.Errorf("remove the vote of %s: %w", id, err)
	}
	if id == ro.replica.ID() {
		to, err := ro.transfer(ctx, "")
		if err != nil {
			return fmt.Errorf("hand over leadership before giving up the vote: %w", err)
		}
		return fmt.Errorf("%w: handed over to %s before giving up the vote", contract.ErrNotLeader, to.Name)
	}
	if err := ro.replica.Ask(ctx, func(r *raft.Raft) raft.Future { return r.DemoteVoter(raft.ServerID(id), 0, ro.cfg.RaftStallTimeout) }); err != nil {
		return changeError("remove the vote of "+id, err)
	}
	ro.log.Info("member no longer has a vote, as it requested", "id", id)
	return nil
}

// changeError wraps the error of a membership change, so that it shows whether the change can be in the log.
func changeError(what string, err error) error {
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("%s: %w: %w", what, contract.ErrUnknown, err)
	}
	return fmt.Errorf("%s: %w", what, replica.ProposalError(err))
}
