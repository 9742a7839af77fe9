package cluster_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

func TestThreeNodesFoundOneCluster(t *testing.T) {
	c := clustertest.New(t, clustertest.Options{})
	leader := c.Leader()
	id, duid := leader.Node().ClusterID(), leader.Node().ServerDUID()
	if len(id) != 36 || len(duid) != 18 || !bytes.HasPrefix(duid, []byte{0, 4}) {
		t.Errorf("cluster id %q, server DUID %x; want a UUID and a DUID-UUID (RFC 6355)", id, duid)
	}
	for _, m := range c.Members() {
		n := m.Node()
		c.Until("every node has noted its cluster", func() bool { return n.ClusterID() != "" }) // on its disk, a moment after it has joined
		if n.ClusterID() != id || !bytes.Equal(n.ServerDUID(), duid) {
			t.Errorf("node %d is of cluster %s with DUID %x, the leader of %s with %x", m.Index, n.ClusterID(), n.ServerDUID(), id, duid)
		}
		c.Until("every node knows all members", func() bool {
			members := n.Members()
			for _, o := range members {
				if !o.Voter || o.Name == "" || o.GRPCAddress == "" {
					return false
				}
			}
			return len(members) == 3
		})
		c.Until("every node knows the leader", func() bool {
			l, ok := n.Leader()
			now := c.Leader()
			return ok && l.ID == now.Node().ID() && l.GRPCAddress == now.GRPCAddress()
		})
	}
	putLease(t, c, 1, 0, 100)
	c.RequireSameState()
	for _, m := range c.Members() {
		v, err := m.Node().View(deadline(t))
		if err != nil {
			t.Fatalf("view of node %d: %v", m.Index, err)
		}
		if _, _, ok := v.FindAddress(address(7).Addr()); !ok {
			t.Errorf("node %d does not show a committed binding", m.Index)
		}
		v.Release()
	}
}

func TestLonelyNodeFoundsAlone(t *testing.T) {
	c := clustertest.New(t, clustertest.Options{Voters: 1, Deps: func(_ *clustertest.Member, d *cluster.Deps) {
		d.Discovery, d.Peers = nil, nil
	}})
	putLease(t, c, 1, 0, 10)
	m := c.Member(0)
	before, duid := m.Hash(), m.Node().ServerDUID()
	m.Restart()
	c.WaitReady(m)
	if m.Hash() != before || !bytes.Equal(m.Node().ServerDUID(), duid) {
		t.Errorf("after a restart: hash %s, DUID %x; want %s, %x", m.Hash(), m.Node().ServerDUID(), before, duid)
	}
}

func TestServerDUIDIsTheConfiguredOne(t *testing.T) {
	want := []byte{0, 2, 0, 0, 0xab, 0x11, 1}
	c := clustertest.New(t, clustertest.Options{Voters: 1, Config: func(_ int, c *cluster.Config) { c.ServerDUID = want }})
	if got := c.Member(0).Node().ServerDUID(); !bytes.Equal(got, want) {
		t.Errorf("server DUID %x, want %x", got, want)
	}
}

func TestFewerThanExpectedFoundNothing(t *testing.T) {
	c := clustertest.Start(t, clustertest.Options{Voters: 2, Config: func(_ int, c *cluster.Config) { c.BootstrapExpect = 3 }})
	var asked atomic.Int64
	c.Intercept(func(m clustertest.Message) error {
		if m.Kind == clustertest.Describe && !m.Reply {
			asked.Add(1)
		}
		return nil
	})
	c.Until("both have looked at each other several times", func() bool { return asked.Load() >= 10 })
	for _, m := range c.Members() {
		d, err := m.Node().Describe(deadline(t), false)
		if err != nil || d.HasState || d.Ready || d.State != "starting" || d.Voter {
			t.Errorf("node %d of two of three: %+v, %v", m.Index, d, err)
		}
	}
	third := c.Add(nil)
	c.WaitReady(third)
	if got := len(c.Leader().Node().Members()); got != 3 {
		t.Errorf("%d members, want 3", got)
	}
}

func TestDifferentExpectationsFoundNothing(t *testing.T) {
	c := clustertest.Start(t, clustertest.Options{Voters: 2, Config: func(i int, c *cluster.Config) { c.BootstrapExpect = 2 + i }})
	var asked atomic.Int64
	c.Intercept(func(m clustertest.Message) error {
		if m.Kind == clustertest.Describe && m.Reply {
			asked.Add(1)
		}
		return nil
	})
	c.Until("both have looked at each other several times", func() bool { return asked.Load() >= 10 })
	for _, m := range c.Members() {
		if n := len(m.Node().Members()); n != 0 {
			t.Errorf("node %d has %d members", m.Index, n)
		}
	}
}

func TestRestartOfAllKeepsState(t *testing.T) {
	slowtest.Skip(t)
	c := clustertest.New(t, clustertest.Options{})
	for i := range 20 {
		putLease(t, c, uint64(i)+1, 10*i, 10)
	}
	before, duid := c.RequireSameState(), c.Member(0).Node().ServerDUID()
	for _, m := range c.Members() {
		m.Kill()
	}
	for _, m := range c.Members() {
		m.Start()
	}
	for _, m := range c.Members() {
		c.WaitReady(m)
	}
	if after := c.RequireSameState(); after != before {
		t.Errorf("state hash %s after the restart, %s before", after, before)
	}
	if got := c.Leader().Node().ServerDUID(); !bytes.Equal(got, duid) {
		t.Errorf("server DUID %x after the restart, %x before", got, duid)
	}
	putLease(t, c, 21, 200, 10)
	if c.RequireSameState() == before {
		t.Error("a batch after the restart changed nothing")
	}
}

func TestMinorityIsLostAndComesBack(t *testing.T) {
	c := clustertest.New(t, clustertest.Options{Voters: 5})
	putLease(t, c, 1, 0, 10)
	lost := c.Followers()[:2]
	for _, m := range lost {
		m.Kill()
	}
	for i := range 10 {
		putLease(t, c, uint64(i)+2, 10+i, 1)
	}
	for _, m := range lost {
		m.Start()
	}
	for _, m := range lost {
		c.WaitReady(m)
	}
	c.RequireSameState()
	if got := bindings(t, lost[0]); got != 20 {
		t.Errorf("returned node has %d bindings, want 20", got)
	}
}

func TestKilledLeaderIsReplaced(t *testing.T) {
	slowtest.Skip(t)
	c := clustertest.New(t, clustertest.Options{})
	putLease(t, c, 1, 0, 10)
	old := c.Leader()
	old.Kill()
	putLease(t, c, 2, 10, 10)
	if c.Leader() == old {
		t.Fatal("a dead node leads")
	}
	old.Start()
	c.WaitReady(old)
	c.RequireSameState()
	if got := bindings(t, old); got != 20 {
		t.Errorf("old leader has %d bindings, want 20", got)
	}
}

func TestStopHandsOverLeadership(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Config: clustertest.SlowElections})
	old := c.Leader()
	term := old.Node().Term()
	c.Intercept(func(m clustertest.Message) error {
		if m.Kind == clustertest.RequestPreVote || m.Kind == clustertest.Probe { // other elections begin with these; a handover does not
			return clustertest.ErrDropped
		}
		return nil
	})
	old.Stop()
	if err := old.Err(); err != nil {
		t.Errorf("stop: %v", err)
	}
	c.Until("another leads the next term", func() bool {
		l := c.Leader()
		return l != old && l.Node().Term() > term
	})
	putLease(t, c, 1, 0, 1)
	if got := len(c.Leader().Node().Members()); got != 3 {
		t.Errorf("%d members after a stop, want 3: a stop is no leave", got)
	}
}

func TestNonVoterAndVoterJoin(t *testing.T) {
	c := clustertest.New(t, clustertest.Options{})
	putLease(t, c, 1, 0, 100)
	reader := c.Add(func(c *cluster.Config) { c.NonVoter, c.BootstrapExpect = true, 0 })
	c.WaitReady(reader)
	if s := reader.Node().State(); s != "non-voter" {
		t.Errorf("state of a non-voter: %s", s)
	}
	voter := c.Add(func(c *cluster.Config) { c.BootstrapExpect = 0 })
	c.WaitReady(voter)
	voters := func() (n int) {
		for _, m := range c.Leader().Node().Members() {
			if m.Voter {
				n++
			}
		}
		return n
	}
	c.Until("the node that wants a vote gets it", func() bool { return voters() == 4 })
	c.RequireSameState()
	if s := reader.Node().State(); s != "non-voter" {
		t.Errorf("state of a node that wants no vote: %s", s)
	}
	if got := bindings(t, reader); got != 100 {
		t.Errorf("non-voter has %d bindings, want 100", got)
	}
}

// TestNonVoterDoesNotConfirmReads cuts the leader off from the other voters only: a non-voter that still answers must not
// count towards the majority that confirms its term.
func TestNonVoterDoesNotConfirmReads(t *testing.T) {
	c := clustertest.New(t, clustertest.Options{})
	for range 2 {
		c.WaitReady(c.Add(func(c *cluster.Config) { c.NonVoter, c.BootstrapExpect = true, 0 }))
	}
	leader := c.Leader()
	for _, m := range c.Members()[:3] {
		if m != leader {
			c.Cut(leader.Index, m.Index)
			c.Cut(m.Index, leader.Index)
		}
	}
	if ri, _, err := leader.Node().ServeReadIndex(deadline(t), "", cluster.Reader{}); !errors.Is(err, cluster.ErrNotLeader) {
		t.Errorf("read index of a leader that reaches no other voter: %+v, %v", ri, err)
	}
	c.Heal()
	c.RequireSameState()
}

func TestRemovedNodeStaysOut(t *testing.T) {
	c := clustertest.New(t, clustertest.Options{Config: func(_ int, c *cluster.Config) { c.MaxStaleness = time.Second }})
	gone := c.Followers()[0]
	gone.Kill()
	name := gone.Node().Name()
	err := atLeader(t, c, func(n *cluster.Node) error { return n.Remove(deadline(t), name) })
	if err != nil && !errors.Is(err, cluster.ErrNoMember) {
		t.Fatal(err)
	}
	gone.Start()
	c.Until("the node knows that it was removed", func() bool {
		return gone.Node().State() == "removed" && strings.Contains(strings.Join(gone.Node().Reasons(), "\n"), "removed")
	})
	if got := len(c.Leader().Node().Members()); got != 2 {
		t.Errorf("%d members, want 2", got)
	}
	if err := atLeader(t, c, func(n *cluster.Node) error { return n.Remove(deadline(t), "nobody") }); !errors.Is(err, cluster.ErrNoMember) {
		t.Errorf("remove nobody: %v", err)
	}
}

func TestLastVoterIsNotRemoved(t *testing.T) {
	c := clustertest.New(t, clustertest.Options{Voters: 1})
	n := c.Leader().Node()
	if err := n.Remove(deadline(t), n.ID()); !errors.Is(err, cluster.ErrLastVoter) {
		t.Errorf("remove the last voter: %v", err)
	}
}

func TestWipedNodeComesBackUnderANewID(t *testing.T) {
	c := clustertest.New(t, clustertest.Options{})
	putLease(t, c, 1, 0, 50)
	wiped := c.Followers()[0]
	old := wiped.Node().ID()
	wiped.Kill()
	wiped.Wipe()
	wiped.Start()
	c.WaitReady(wiped)
	if wiped.Node().ID() == old {
		t.Fatal("a wiped node kept its id")
	}
	c.Until("the new id has the vote that the old one had", func() bool {
		voters := 0
		for _, m := range c.Leader().Node().Members() {
			if m.ID == old || !m.Voter {
				return false
			}
			voters++
		}
		return voters == 3
	})
	c.RequireSameState()
	if got := bindings(t, wiped); got != 50 {
		t.Errorf("wiped node has %d bindings, want 50", got)
	}
}

func TestLogGoneStartsNothing(t *testing.T) {
	c := clustertest.New(t, clustertest.Options{Voters: 1})
	m := c.Member(0)
	m.Stop()
	errtest.Must(t, os.Remove(filepath.Join(m.Dir, "raft.db")))
	if err := m.TryStart(); err == nil || !strings.Contains(err.Error(), "is gone") {
		t.Errorf("start without the log: %v", err)
	}
}

func TestHandoverToAChosenNode(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Config: clustertest.SlowElections})
	leader, to := c.Leader(), c.Followers()[1]
	if _, err := leader.Node().TransferLeadership(deadline(t), to.Node().Name()); err != nil {
		t.Fatal(err)
	}
	c.Until("the chosen node leads", func() bool { return to.Node().IsLeader() })
	if _, err := leader.Node().TransferLeadership(deadline(t), ""); !errors.Is(err, cluster.ErrNotLeader) {
		t.Errorf("handover by a follower: %v", err)
	}
	if _, err := to.Node().TransferLeadership(deadline(t), "nobody"); !errors.Is(err, cluster.ErrNoMember) {
		t.Errorf("handover to nobody: %v", err)
	}
}

func TestLeaderWorksAfterAFailedHandover(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Config: clustertest.SlowElections})
	leader, to := c.Leader(), c.Followers()[0]
	line, mend := context.WithCancel(t.Context())
	defer mend()
	var isStuck atomic.Bool
	c.Intercept(func(m clustertest.Message) error {
		if m.Kind == clustertest.AppendEntries && m.To == to.Index {
			isStuck.Store(true)
			<-line.Done()
		}
		return nil
	})
	c.Until("an entry is stuck on the line", isStuck.Load)
	handsOver := func() bool {
		_, err := leader.Node().TransferLeadership(deadline(t), to.Node().Name())
		return err == nil
	}
	if handsOver() {
		t.Fatal("a node that gets no entries has become the leader")
	}
	putLease(t, c, 1, 0, 10)
	mend()
	c.Until("the handover works", handsOver)
}

func TestSnapshotByBytesAndInstall(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Config: func(_ int, c *cluster.Config) {
		clustertest.SlowElections(0, c)
		c.SnapshotBytes, c.TrailingLogs, c.SnapshotInterval = 64<<10, 4, time.Hour
	}})
	putLease(t, c, 1, 0, 10)
	away := c.Followers()[0]
	away.Kill()
	var installs atomic.Int64
	c.Intercept(func(m clustertest.Message) error {
		if m.Kind == clustertest.InstallSnapshot && !m.Reply {
			installs.Add(1)
		}
		return nil
	})
	leader := c.Leader()
	for i := uint64(2); len(snapshotDirs(t, leader.Dir)) == 0; i++ {
		putLease(t, c, i, int(i)*100, 100)
	}
	untilCompacted(t, c, leader, away)
	away.Start()
	c.WaitReady(away)
	c.RequireSameState()
	if installs.Load() == 0 {
		t.Error("no snapshot was installed")
	}
}

func TestAddressOfAMemberChanges(t *testing.T) {
	slowtest.Skip(t)
	c := clustertest.New(t, clustertest.Options{})
	moved := c.Followers()[0]
	killUntilTried(c, moved)
	moved.Move()
	moved.Start()
	c.WaitReady(moved)
	c.Until("the membership has the new address", func() bool {
		for _, m := range c.Leader().Node().Members() {
			if m.ID == moved.Node().ID() {
				return m.RaftAddress == moved.RaftAddress() && m.Voter
			}
		}
		return false
	})
	putLease(t, c, 1, 0, 5)
	c.RequireSameState()
}
