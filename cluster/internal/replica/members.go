package replica

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/membership"
)

// Configuration returns the newest membership that this node knows of, committed or not, and its log index.
func (rep *Replica) Configuration() ([]raft.Server, uint64, error) {
	r := rep.raft.Load()
	if r == nil {
		return nil, 0, contract.ErrNotRunning
	}
	f := r.GetConfiguration()
	if err := f.Error(); err != nil {
		return nil, 0, fmt.Errorf("read membership: %w", err)
	}
	return f.Configuration().Servers, f.Index(), nil
}

// Voters returns the servers that have a vote.
func (rep *Replica) Voters() ([]raft.Server, error) {
	servers, _, err := rep.Configuration()
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(servers), func(s raft.Server) bool { return s.Suffrage != raft.Voter }), nil
}

// Find returns the server with the id.
func Find(servers []raft.Server, id string) (raft.Server, bool) {
	i := slices.IndexFunc(servers, func(s raft.Server) bool { return string(s.ID) == id })
	if i < 0 {
		return raft.Server{}, false
	}
	return servers[i], true
}

// IsMajority reports whether some are more than half of all.
func IsMajority(some, all int) bool { return some > all/2 }

// Server returns the member with the id, as Raft has it.
func (rep *Replica) Server(id string) (raft.Server, bool) {
	servers, _, err := rep.Configuration()
	if err != nil {
		return raft.Server{}, false
	}
	return Find(servers, id)
}

// Members returns the replicated membership as this node knows it, sorted by name, then id.
func (rep *Replica) Members() []contract.Member {
	servers, _, err := rep.Configuration()
	if err != nil {
		return nil
	}
	leader, _ := rep.Leader()
	peers := rep.Gossiped()
	out := make([]contract.Member, len(servers))
	for i, s := range servers {
		out[i] = rep.MemberOf(s, raft.ServerID(leader.ID), peers)
	}
	contract.SortMembers(out)
	return out
}

// MemberOf adds to a server what this node knows about it. peers is the result of Gossiped, or nil.
func (rep *Replica) MemberOf(s raft.Server, leader raft.ServerID, peers map[string]membership.Peer) contract.Member {
	p := contract.PlaceOf(s.Address)
	m := contract.Member{
		ID: string(s.ID), Name: p.Name, RaftAddress: p.Raft, GRPCAddress: p.GRPC,
		Voter: s.Suffrage == raft.Voter, Leader: s.ID == leader, Gossip: membership.Unknown,
	}
	if m.ID == rep.ID() {
		m.Gossip = membership.Alive
	} else if p, ok := peers[m.ID]; ok {
		m.Gossip = p.State
	}
	_, m.Revoked = rep.RevokedFor(m)
	return m
}

// RevokedFor reports whether this node refuses a member's certificate as revoked, and for how long it has done so.
func (rep *Replica) RevokedFor(m contract.Member) (time.Duration, bool) {
	if rep.deps.TLS == nil {
		return 0, false
	}
	since, revoked := rep.deps.TLS.NodeRevoked(m.GRPCAddress)
	return time.Since(since), revoked
}

// Leader returns the leader that this node knows of, or false if it knows of none. Leader also works while this node is restoring its newest
// snapshot.
func (rep *Replica) Leader() (contract.Member, bool) {
	r := rep.voting.Load()
	if r == nil {
		return contract.Member{}, false
	}
	addr, id := r.LeaderWithID()
	if id == "" || rep.DiskStalled() != nil {
		return contract.Member{}, false
	}
	return rep.MemberOf(raft.Server{ID: id, Address: addr, Suffrage: raft.Voter}, id, rep.Gossiped()), true
}

// BeginMemberChange waits until nobody else changes the membership, or relies on it to stay. The caller must call end. A change calls other
// nodes, so the wait uses a channel: waiting for a mutex would stop the clock of testing/synctest.
func (rep *Replica) BeginMemberChange() (end func()) {
	rep.changingMembers <- struct{}{}
	return func() { <-rep.changingMembers }
}

// HandOver makes one attempt to transfer leadership. Raft accepts no entries meanwhile.
func (rep *Replica) HandOver(ctx context.Context, m contract.Member) error {
	rep.handOverTerm.Store(rep.Term())
	rep.handingOver.Store(true)
	rep.changed.Notify()
	defer func() {
		rep.handingOver.Store(false)
		rep.changed.Notify()
	}()
	to := contract.Place{Raft: m.RaftAddress, GRPC: m.GRPCAddress, Name: m.Name}
	return rep.link.GuardHandOver(raft.ServerID(m.ID), rep.Term(), func() error {
		return rep.Ask(ctx, func(r *raft.Raft) raft.Future { return r.LeadershipTransferToServer(raft.ServerID(m.ID), to.Address()) })
	})
}

// HandingOver reports whether HandOver is running. Callers then wait for the next leader, instead of being refused again and again.
func (rep *Replica) HandingOver() bool { return rep.handingOver.Load() }
