package systemtest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/feed/synthetic"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// provenOnly has nodes answer only with the help of a leader, so that an answer shows that there is one.
const provenOnly = "read.max_staleness=0s"

// newLeaderTime is for how long followers are more patient with a leader that they have just elected.
const newLeaderTime = 3 * time.Second

// awaitAnswer asks a node for a relay's clients until it has answered completely, or ctx ends.
func awaitAnswer(ctx context.Context, server string, config requestor.Config, source *synthetic.Source) error {
	config.Rounds = 1
	q := requestor.Query{Type: dhcpv6.QueryByRelayID, RelayID: source.Relay(0).ID}
	for {
		clients := 0
		err := requestor.QueryAny(ctx, []string{server}, config, q, func(*requestor.Client) error { clients++; return nil })
		if err == nil && clients > 0 {
			return nil
		}
		select {
		case <-time.After(5 * time.Millisecond):
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		}
	}
}

// feedFew feeds a cluster a few leases, and returns their source.
func feedFew(t *testing.T, c *localcluster.Cluster) *synthetic.Source {
	t.Helper()
	source := generated(t, 2000, 1)
	errtest.Must(t, newAgent(t, c, "few", source).Run(clitest.Deadline(t, time.Minute)))
	return source
}

func without[T comparable](all []T, one T) []T {
	return slices.DeleteFunc(slices.Clone(all), func(n T) bool { return n == one })
}

// TestProbesReplaceTheLeader: a leader that is killed or frozen is replaced, although Raft's own timeouts on the followers are an hour.
func TestProbesReplaceTheLeader(t *testing.T) {
	t.Parallel()
	for how, lose := range map[string]func(*localcluster.Node) error{"killed": (*localcluster.Node).Kill, "frozen": (*localcluster.Node).Freeze} {
		t.Run(how, func(t *testing.T) {
			// On a busy machine another node can take over before, or an election can end without a winner: only Raft's timeout would repeat it.
			for range 5 {
				err := replaceByProbes(t, lose)
				if err == nil {
					return
				}
				t.Log(err)
			}
			t.Error("five clusters have not replaced their leader")
		})
	}
}

func replaceByProbes(t *testing.T, lose func(*localcluster.Node) error) error {
	c := startCluster(t, 3, provenOnly, "raft.probe_interval=200ms")
	defer func() { // nobody needs an orderly stop, and a frozen node makes none
		for _, n := range c.Nodes {
			errtest.Must(t, n.Kill())
		}
	}()
	source := feedFew(t, c)
	awaitLevel(t, c, fsm.MaxLevel)
	leader := leaderOf(t, c)
	for _, n := range without(c.Nodes, leader) {
		layOver(t, n.Config, []string{"raft.heartbeat_timeout=1h", "raft.election_timeout=1h"})
		errtest.Must(t, n.Kill())
		errtest.Must(t, n.Start())
		if err := n.AwaitReady(clitest.Deadline(t, 30*time.Second)); err != nil {
			return err
		}
	}
	if leads(t, c, nil) != leader {
		return fmt.Errorf("%s has not stayed the leader", leader.Name)
	}
	errtest.Must(t, lose(leader))
	followers := without(c.Nodes, leader)
	for _, n := range followers {
		if err := awaitAnswer(clitest.Deadline(t, 30*time.Second), n.LeasequeryTCP, requestor.Config{ClientID: cli.NewDUID()}, source); err != nil {
			return fmt.Errorf("ask %s without %s: %w; the followers' logs:\n%s\n%s", n.Name, leader.Name, err, logOf(t, followers[0]), logOf(t, followers[1]))
		}
	}
	return nil
}

// TestUDPWhileTheLeaderIsKilled: the followers answer every query, although none is sent again.
func TestUDPWhileTheLeaderIsKilled(t *testing.T) {
	slowtest.SkipUnlessLong(t, "on a busy machine an election can take longer than udp.hold")
	c := startCluster(t, 3, "udp.rate=0")
	source := feedFew(t, c)
	once := requestor.Config{ClientID: cli.NewDUID(), Tries: 1, MinBackoff: 3 * time.Second}
	for range roundsOf(t, 3) {
		awaitLevel(t, c, fsm.MaxLevel)
		<-time.After(newLeaderTime) // until then the followers give a new leader more time to answer
		leader := leaderOf(t, c)
		followers := without(c.Nodes, leader)
		var asking sync.WaitGroup
		failed, took := make([]error, 400), make([]time.Duration, 400)
		tick := time.NewTicker(5 * time.Millisecond)
		for i := range failed {
			if i == 50 {
				errtest.Must(t, leader.Signal(os.Kill))
			}
			asking.Go(func() {
				q, begin, found := requestor.Query{Type: dhcpv6.QueryByAddress, Address: source.Client(i).Address}, time.Now(), 0
				err := requestor.QueryUDP(t.Context(), []string{followers[i%2].LeasequeryUDP}, once, q, func(*requestor.Client) error { found++; return nil })
				if took[i] = time.Since(begin); err != nil || found != 1 {
					failed[i] = fmt.Errorf("query %d: %d clients, %v", i, found, err)
				}
			})
			<-tick.C
		}
		asking.Wait()
		if failed = without(failed, nil); len(failed) > 0 {
			t.Fatalf("%d of %d queries got no answer, first %v; the followers' logs:\n%s\n%s", len(failed), len(took), failed[0], logOf(t, followers[0]), logOf(t, followers[1]))
		}
		t.Logf("%s killed: %d queries answered, the slowest after %v", leader.Name, len(took), slices.Max(took).Round(time.Millisecond))
		errtest.Must(t, leader.Kill()) // waits for its end
		errtest.Must(t, leader.Start())
		errtest.Must(t, c.AwaitReady(clitest.Deadline(t, time.Minute)))
	}
}

// TestLeaderLinkDown measures the time from the loss of the leader's link to a complete answer at a follower, in turns with a cluster of the
// latest release. It prints; it asserts only that the answer comes.
func TestLeaderLinkDown(t *testing.T) {
	slowtest.SkipUnlessLong(t, "it measures")
	builds := []func() time.Duration{linkDownRounds(t, clitest.Binary(t)), linkDownRounds(t, formerBinary(t, lastRelease))}
	var took [2][]time.Duration
	for range roundsOf(t, 3) {
		for i, round := range builds {
			took[i] = append(took[i], round().Round(time.Millisecond))
		}
	}
	median := func(d []time.Duration) time.Duration { return slices.Sorted(slices.Values(d))[len(d)/2] }
	now, then := median(took[0]), median(took[1])
	t.Logf("a complete answer after %v, the median of %v; with %s after %v, of %v; ratio %.2f", now, took[0], lastRelease, then, took[1], float64(now)/float64(then))
}

// linkDownRounds starts a cluster of a build, and returns a function that measures one round with it.
func linkDownRounds(t *testing.T, binary string) func() time.Duration {
	c := newNSCluster(t, 3)
	for _, n := range c.Nodes {
		n.Binary = binary
		n.Start()
	}
	c.AwaitReady(t)
	relay, source := c.Lab.Host("relay"), generated(t, 2000, 1)
	errtest.Must(t, c.newAgent(t, relay, "few", source).Run(clitest.Deadline(t, time.Minute)))
	return func() time.Duration {
		c.settle(t)
		leader := c.Leader(t)
		asked, ctx := without(c.Nodes, leader)[0], clitest.Deadline(t, time.Minute)
		errtest.Must(t, awaitAnswer(ctx, asked.Leasequery, nsRequestor(relay), source))
		begin := time.Now()
		leader.Host.LinkDown()
		errtest.Must(t, awaitAnswer(ctx, asked.Leasequery, nsRequestor(relay), source))
		took := time.Since(begin)
		leader.Host.LinkUp()
		return took
	}
}
