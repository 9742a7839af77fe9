package cluster_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// probed is a cluster whose voters probe the leader, and whose Raft is too patient to elect another by itself.
type probed struct {
	*clustertest.Cluster
	leader  *clustertest.Member
	term    uint64
	answers [5][5]atomic.Int64 // to probes: by the node that probed, then the one that answered
	slow    atomic.Int64       // the node that gets no entries, plus 1
}

func newProbed(t *testing.T, voters, misses int) *probed {
	slowtest.Skip(t)
	t.Parallel()
	p := &probed{Cluster: clustertest.New(t, clustertest.Options{Voters: voters, Config: func(i int, c *cluster.Config) {
		clustertest.SlowElections(i, c)
		c.ProbeInterval, c.ProbeMisses = 50*time.Millisecond, misses
	}})}
	p.Intercept(func(m clustertest.Message) error {
		if m.Kind == clustertest.Probe && m.Reply {
			p.answers[m.To][m.From].Add(1)
		}
		if m.Kind == clustertest.AppendEntries && int64(m.To+1) == p.slow.Load() {
			return clustertest.ErrDropped
		}
		return nil
	})
	p.follow(p.Leader())
	return p
}

// follow waits until all others probe the leader.
func (p *probed) follow(leader *clustertest.Member) {
	p.leader, p.term = leader, leader.Node().Term()
	for _, m := range p.Others(leader) {
		p.awaitAnswers(m, leader, 1)
	}
}

func (p *probed) awaitAnswers(to, from *clustertest.Member, n int64) {
	count := &p.answers[to.Index][from.Index]
	want := count.Load() + n
	p.Until("probes are answered", func() bool { return count.Load() >= want })
}

func (p *probed) earlyElections() (n uint64) {
	for _, m := range p.Members() {
		n += m.Node().EarlyElections()
	}
	return n
}

// successor waits for the next leader, and requires that it won the first election, an early one.
func (p *probed) successor(t *testing.T) *clustertest.Member {
	t.Helper()
	next := p.Leader(p.Others(p.leader)...)
	if next.Node().EarlyElections() != 1 || p.earlyElections() != 1 || next.Node().Term() != p.term+1 {
		t.Errorf("node %d leads in term %d, %d terms later; it began %d of %d early elections",
			next.Index, next.Node().Term(), next.Node().Term()-p.term, next.Node().EarlyElections(), p.earlyElections())
	}
	return next
}

// No probe is missed often enough: only the end of the connections can explain the election. The node with the longer log stands,
// whichever comes first in the membership.
func TestDeadLeaderIsReplacedAtOnce(t *testing.T) {
	p := newProbed(t, 3, 1_000_000)
	first, last := p.Others(p.leader)[0], p.Others(p.leader)[1]
	if first.Node().ID() > last.Node().ID() {
		first, last = last, first
	}
	p.slow.Store(int64(first.Index + 1))
	putLease(t, p.Cluster, 1, 0, 1)
	p.leader.Kill()
	p.slow.Store(0)
	if next := p.successor(t); next != last {
		t.Errorf("node %d leads, not node %d with the longer log", next.Index, last.Index)
	}
}

func TestSilentLeaderOfFiveIsReplacedEarly(t *testing.T) {
	p := newProbed(t, 5, 20)
	var others []int
	for _, m := range p.Others(p.leader) {
		others = append(others, m.Index)
	}
	p.Partition(others)
	p.Leader(p.Others(p.leader)...)
	if p.earlyElections() == 0 {
		t.Error("no early election")
	}
}

func TestOneBrokenPathDeposesNobody(t *testing.T) {
	p := newProbed(t, 3, 20)
	cut, other := p.Others(p.leader)[0], p.Others(p.leader)[1]
	p.Cut(cut.Index, p.leader.Index)
	p.Cut(p.leader.Index, cut.Index)
	p.awaitAnswers(cut, other, 30) // it has lost the leader, and asks the other voter
	if term := other.Node().Term(); term != p.term || p.earlyElections() != 0 {
		t.Errorf("term %d after %d, %d early elections", term, p.term, p.earlyElections())
	}
}

func TestHandoverStartsNoEarlyElection(t *testing.T) {
	p := newProbed(t, 3, 20)
	p.leader.Stop()
	next := p.Leader(p.Others(p.leader)...)
	for _, m := range p.Others(p.leader) {
		if m != next {
			p.awaitAnswers(m, next, 5)
		}
	}
	if n := p.earlyElections(); n != 0 {
		t.Errorf("%d early elections", n)
	}
}
