package systemtest

import (
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// TestRoundTripTimes measures the figures for the section "Between sites" in the benchmark's README. Only the network paths between nodes have a delay.
func TestRoundTripTimes(t *testing.T) {
	slowtest.SkipUnlessLong(t, "it measures")
	for _, ms := range []int{10, 50, 100, 200} {
		t.Run(fmt.Sprintf("%dms", ms), func(t *testing.T) { measureSites(t, time.Duration(ms)*time.Millisecond) })
	}
	t.Run("300ms with longer timers", func(t *testing.T) {
		measureSites(t, 300*time.Millisecond, "raft.leader_lease=1800ms", "raft.heartbeat_timeout=3s", "raft.election_timeout=3s")
	})
}

func measureSites(t *testing.T, roundTrip time.Duration, set ...string) {
	c := newNSCluster(t, 3, set...)
	c.Lab.Delay(roundTrip/2, c.Lab.Hosts()...)
	for _, n := range c.Nodes {
		n.Start()
	}
	c.AwaitReady(t)
	ctx, relay, source := clitest.Deadline(t, 5*time.Minute), c.Lab.Host("relay"), generated(t, 2000, 1)
	readTerm := func() uint64 {
		c.settle(t)
		r, err := c.Nodes[0].Admin(t).Status(ctx, &adminv1.StatusRequest{})
		errtest.Must(t, err)
		return r.GetTerm()
	}
	timeAnswer := func(n *nsNode) time.Duration {
		begin := time.Now()
		errtest.Must(t, awaitAnswer(ctx, n.Leasequery, nsRequestor(relay), source))
		return time.Since(begin).Round(time.Millisecond)
	}

	before := readTerm()
	errtest.Must(t, c.newAgent(t, relay, "few", source).Run(ctx))
	var answers, failovers []time.Duration
	follower := without(c.Nodes, c.Leader(t))[0]
	for range 21 {
		<-time.After(time.Second) // real time, in which a needless election may happen
		answers = append(answers, timeAnswer(follower))
	}
	terms := readTerm() - before
	for range roundsOf(t, 3) {
		c.settle(t)
		leader := c.Leader(t)
		leader.Freeze()
		failovers = append(failovers, timeAnswer(without(c.Nodes, leader)[0]))
		leader.Thaw()
	}
	slices.Sort(answers)
	slices.Sort(failovers)
	t.Logf("needless elections: %d; median answer at a follower: %v; answers after the leader froze: %v", terms, answers[len(answers)/2], failovers)
}

// TestRoundTripTimesIPv4 measures how long a follower takes to say that an address is free. Each node, and Kea, is at a site of its own.
func TestRoundTripTimesIPv4(t *testing.T) {
	slowtest.SkipUnlessLong(t, "it measures")
	needs(t, "kea-dhcp4", "kea-dhcp4-server")
	for _, ms := range []int{10, 50, 100} {
		t.Run(fmt.Sprintf("%dms", ms), func(t *testing.T) { measureFreeAddress(t, time.Duration(ms)*time.Millisecond) })
	}
}

func measureFreeAddress(t *testing.T, roundTrip time.Duration) {
	c := newNSCluster(t, 3, "leasequery.listen_ipv4=0.0.0.0:67")
	kea := c.Lab.Host("kea")
	sites := c.Lab.Hosts()
	c.Lab.Delay(roundTrip/2, sites...)
	for _, n := range c.Nodes {
		n.Start()
	}
	c.AwaitReady(t)
	ctx, relay, leader := clitest.Deadline(t, 5*time.Minute), c.Lab.Host("relay"), c.Leader(t)
	p, router := newKeaPage(t, ctx, kea), newScriptedRouter(t, ctx, relay, dualStack{relay.Addr.String(), relay.Addr4.String()})
	follower := without(c.Nodes, leader)[0]
	p.startKeas(dualStack{kea.Addr.String(), kea.Addr4.String()}, follower.GRPC)
	p.await("leasehold links --cluster "+leader.GRPC, "198.51.100.0/24")
	p.run("leasehold relays add cmts " + relay.Addr4.String() + " --cluster " + leader.GRPC)
	ask := func() time.Duration {
		begin := time.Now()
		router.exchange4(dualStack{v4: follower.Host.Addr4.String()}, router.message4(v4Leasequery, dhcpv4.WithClientIP(net.IPv4(198, 51, 100, 200))))
		return time.Since(begin).Round(time.Millisecond)
	}
	ask() // waits for the agent's first resync
	for _, loss := range []int{0, 1} {
		for _, h := range sites {
			h.Run("nft", fmt.Sprintf("table inet loss { chain in { type filter hook input priority 0; meta l4proto tcp numgen random mod 100 < %d drop; }; }", loss))
		}
		var took []time.Duration
		for range 100 {
			took = append(took, ask())
		}
		slices.Sort(took)
		inTime, _ := slices.BinarySearch(took, time.Second) // then the router repeats its query
		t.Logf("%d %% loss: median %v; %d of %d queries had to be repeated", loss, took[len(took)/2], len(took)-inTime, len(took))
	}
}
