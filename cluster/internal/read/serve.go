package read

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/replica"
	"github.com/leasehold/leasehold/cluster/internal/routine"
	"github.com/leasehold/leasehold/cluster/internal/survey"
	"github.com/leasehold/leasehold/cluster/transport"
)

// ServeReadIndex answers a node's request for a read index. The parameter by describes the requesting node. This node must be the leader of the same
// cluster. Unless by.Idle is set, the leader afterwards notifies the requesting node of each commit immediately. Errors: ErrNotLeader, ErrWrongCluster,
// ErrNotRunning, or the error of ctx.
//
// If the requesting node and the leader together are a majority of the voters, the leader asks no other voter, and "confirmed" is
// false. The index is then valid only if the requesting node is not in a newer term when the answer arrives. This check is as safe as a
// confirmation by other voters, because the requesting node checks its term after the call began (see confirmIndex).
func (c *Confirmer) ServeReadIndex(ctx context.Context, clusterID string, by contract.Reader) (ri contract.ReadIndex, confirmed bool, err error) {
	if err := c.replica.SameCluster(clusterID); err != nil {
		return contract.ReadIndex{}, false, err
	}
	if ri, err = c.leader.CommitIndex(); err != nil {
		return contract.ReadIndex{}, false, err
	}
	servers, _, err := c.replica.Configuration() // read between the index and the last check of the term: if the membership changes, two voters may be no majority
	if err != nil {
		return contract.ReadIndex{}, false, err
	}
	if s, ok := replica.Find(servers, by.NodeID); ok && by.NodeID != c.replica.ID() {
		if by.Idle {
			defer c.leader.NotifyReader(s, by) // at the end, so that it is sent at least the index that this call returns
		} else {
			c.leader.NotifyReader(s, by)
		}
		if s.Suffrage == raft.Voter && majorityOfTwo(servers, c.replica.ID()) && c.replica.Term() == ri.Term {
			return ri, false, nil
		}
	}
	ri, err = c.asLeader.join(ctx)
	return ri, true, err
}

// ServeOnRaftPort answers other nodes on Raft's port.
func (c *Confirmer) ServeOnRaftPort(ctx context.Context, r transport.IndexRequest) (transport.IndexAnswer, error) {
	if r.TermOnly {
		return c.serveTerm(r.ClusterID)
	}
	ri, confirmed, err := c.ServeReadIndex(ctx, r.ClusterID, contract.Reader{NodeID: r.NodeID, LastIndex: r.LastIndex, Idle: r.Idle})
	return transport.IndexAnswer{Index: ri.Index, Term: ri.Term, Unproven: !confirmed}, err
}

// majorityOfTwo reports whether the voter with the id and any one other voter are a majority.
func majorityOfTwo(servers []raft.Server, id string) bool {
	voters, votes := 0, false
	for _, s := range servers {
		if s.Suffrage == raft.Voter {
			voters++
			votes = votes || string(s.ID) == id
		}
	}
	return votes && replica.IsMajority(2, voters)
}

// confirmIndex runs on the leader. It reads the commit index, and then asks a majority of the voters to confirm that they are still in this
// leader's term. A leader of a later term needs a majority too, and the two majorities share at least one voter. So a later leader can commit
// entries only after the index was read.
func (c *Confirmer) confirmIndex(ctx context.Context) (contract.ReadIndex, error) {
	ri, err := c.leader.CommitIndex()
	if err != nil {
		return contract.ReadIndex{}, err
	}
	voters, err := c.replica.Voters()
	if err != nil {
		return contract.ReadIndex{}, err
	}
	answers, end := c.askMajority(ctx, voters, ri.Term)
	defer end()
	if err := confirmTerm(answers, len(voters), ri.Term); err != nil {
		return contract.ReadIndex{}, err
	}
	if r := c.replica.Raft(); r.State() != raft.Leader || r.CurrentTerm() != ri.Term {
		return contract.ReadIndex{}, fmt.Errorf("%w: leadership was lost", contract.ErrNotLeader)
	}
	return ri, nil
}

// voterPatience is how long a voter may take to confirm the leader's term before others are asked too.
const voterPatience = 5 * time.Millisecond

// askMajority asks just enough voters for their terms to make a majority with this node. If one fails or is slow, it asks the rest, and the
// next round begins with another voter. The caller must call end, which gives up the open questions and waits for them.
func (c *Confirmer) askMajority(ctx context.Context, voters []raft.Server, term uint64) (answers <-chan voterTerm, end func()) {
	out := make(chan voterTerm, len(voters))
	others := slices.DeleteFunc(slices.Clone(voters), func(s raft.Server) bool { return string(s.ID) == c.replica.ID() })
	if len(others) < len(voters) {
		out <- voterTerm{term: c.replica.Term()}
	}
	if len(others) == 0 {
		return out, func() {}
	}
	begin := int(c.firstVoter.Load()) % len(others)
	others = append(others[begin:], others[:begin]...)
	enough := len(voters)/2 + 1 - len(out)
	ctx, cancel := context.WithTimeout(ctx, survey.Timeout)
	var asking sync.WaitGroup
	askOthers := sync.OnceFunc(func() {
		c.firstVoter.Add(1)
		for _, s := range others[enough:] {
			asking.Go(func() { out <- c.askVoter(ctx, s) })
		}
	})
	endTimer := routine.After(voterPatience, askOthers)
	for _, s := range others[:enough] {
		asking.Go(func() {
			a := c.askVoter(ctx, s)
			if a.err != nil || a.term != term {
				askOthers()
			}
			out <- a
		})
	}
	return out, func() {
		endTimer()
		cancel()
		asking.Wait()
	}
}

// askVoter asks a voter for its term, without its clocks if possible.
func (c *Confirmer) askVoter(ctx context.Context, s raft.Server) voterTerm {
	if a, ok := c.askByRaftPort(ctx, s.ID, s.Address, transport.IndexRequest{TermOnly: true}); ok {
		return voterTerm{term: a.Term}
	}
	a := c.survey.Term(ctx, s)
	return voterTerm{term: a.Term, err: a.Err}
}

// confirmTerm waits until a majority of the voters has answered with the term, or no longer can.
func confirmTerm(answers <-chan voterTerm, voters int, term uint64) error {
	confirmed, lost := 0, 0
	var errs []error
	for range voters {
		switch a := <-answers; {
		case a.err != nil:
			lost++
			errs = append(errs, a.err)
		case a.term != term:
			lost++
			errs = append(errs, fmt.Errorf("voter is in term %d, not %d", a.term, term))
		default:
			confirmed++
		}
		if confirmed > voters/2 {
			return nil
		}
		if voters-lost <= voters/2 {
			break
		}
	}
	return fmt.Errorf("%w: only %d of %d voters confirm its term: %w", contract.ErrNotLeader, confirmed, voters, errors.Join(errs...))
}

// voterTerm is a voter's answer to the question for its term.
type voterTerm struct {
	term uint64
	err  error
}

// serveTerm tells the leader this node's term. It also works while the node restores its newest snapshot.
func (c *Confirmer) serveTerm(clusterID string) (transport.IndexAnswer, error) {
	if err := c.replica.SameCluster(clusterID); err != nil {
		return transport.IndexAnswer{}, err
	}
	r := c.replica.Voting()
	if r == nil {
		return transport.IndexAnswer{}, contract.ErrNotRunning
	}
	return transport.IndexAnswer{Term: r.CurrentTerm()}, nil
}
