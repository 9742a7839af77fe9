package cluster_test

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/internal/dnscache"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

func TestAllDisksAreReplacedAsSoonAsNodesAreReady(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{})
	putLease(t, c, 1, 0, 50)
	for _, m := range c.Members() {
		m.Stop()
		m.Wipe()
		m.Start()
		c.Until("the new node is ready, and votes", func() bool { return len(m.Node().Reasons()) == 0 && !m.Node().AwaitsVote() })
	}
	if c.RequireSameState(); bindings(t, c.Leader()) != 50 {
		t.Errorf("%d bindings are left of 50", bindings(t, c.Leader()))
	}
}

func TestOnlyANodeThatReplacesAVoterVotesAtOnce(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Config: func(i int, c *cluster.Config) {
		clustertest.SlowElections(i, c)
		c.PromoteAfter = time.Hour
	}})
	wiped := c.Followers()[0]
	wiped.Kill()
	wiped.Wipe()
	wiped.Start()
	c.WaitReady(wiped)
	added := c.Add(nil)
	if c.WaitReady(added); wiped.Node().AwaitsVote() || !added.Node().AwaitsVote() {
		t.Errorf("the wiped node awaits a vote: %v; a fourth one: %v", wiped.Node().AwaitsVote(), added.Node().AwaitsVote())
	}
}

func TestNoVoterIsRemovedWhileAnotherStops(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Config: clustertest.SlowElections})
	followers := c.Followers()
	followers[0].Node().Drain()
	if err := c.Leader().Node().Remove(t.Context(), followers[1].Node().ID()); !errors.Is(err, cluster.ErrQuorum) {
		t.Errorf("the removal gave %v, want %v", err, cluster.ErrQuorum)
	}
}

func TestFollowersNoticeThatTheyCannotReachEachOther(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	c := clustertest.New(t, clustertest.Options{Config: clustertest.SlowElections})
	from, to := c.Followers()[0], c.Followers()[1]
	reports := func(want ...string) func() bool {
		return func() bool {
			d, err := from.Node().Describe(t.Context(), false)
			return err == nil && slices.Equal(d.Unreached, want)
		}
	}
	c.Cut(from.Index, to.Index)
	c.Until("the follower reports the other", reports(to.Node().ID()))
	c.Heal()
	c.Until("it reports nobody", reports())
}

func TestALeaderIsElectedWhileDNSIsSilent(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	var silent atomic.Bool
	var ports [3]string
	c := clustertest.New(t, clustertest.Options{
		Deps: func(m *clustertest.Member, d *cluster.Deps) {
			host, port, _ := net.SplitHostPort(m.RaftAddress())
			ports[m.Index] = port
			d.Names = &dnscache.Cache{Resolve: func(ctx context.Context, _ string) ([]netip.Addr, error) {
				if silent.Load() {
					<-ctx.Done()
				}
				return []netip.Addr{netip.MustParseAddr(host)}, ctx.Err()
			}}
		},
		Config: func(i int, c *cluster.Config) { c.RaftAddress = c.Name + ".invalid:" + ports[i] },
	})
	silent.Store(true)
	for _, m := range c.Followers() { // they forget all addresses, and all connections
		m.Restart()
		c.WaitReady(m)
	}
	old := c.Leader()
	old.Kill()
	c.Leader(c.Others(old)...)
}
