package systemtest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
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
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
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
	release := releases()[len(releases())-1]
	builds := []func() time.Duration{linkDownRounds(t, clitest.Binary(t)), linkDownRounds(t, formerBinary(t, release))}
	var took [2][]time.Duration
	for range roundsOf(t, 3) {
		for i, round := range builds {
			took[i] = append(took[i], round().Round(time.Millisecond))
		}
	}
	median := func(d []time.Duration) time.Duration { return slices.Sorted(slices.Values(d))[len(d)/2] }
	now, then := median(took[0]), median(took[1])
	t.Logf("a complete answer after %v, the median of %v; with %s after %v, of %v; ratio %.2f", now, took[0], release, then, took[1], float64(now)/float64(then))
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

// TestLeaderOfMixedClusterIsReplaced: beside a node of each release, a killed leader is replaced whichever version it has. The old nodes get
// no connection that they do not know.
func TestLeaderOfMixedClusterIsReplaced(t *testing.T) {
	slowtest.SkipUnlessLong(t, "it builds every release")
	c := startConfigured(t, localcluster.Config{Binary: formerBinary(t, firstRelease), Dir: t.TempDir(), Nodes: len(releases()) + 1, Set: []string{provenOnly}})
	source, old := feedFew(t, c), c.Nodes[:len(releases())]
	for i, n := range c.Nodes[1:] {
		n.Replace(clitest.Binary(t))
		if i+1 < len(old) {
			n.Replace(formerBinary(t, releases()[i+1]))
		}
		restart(t, n, n == leaderOf(t, c))
	}
	for _, leader := range c.Nodes[:len(old)+1] {
		ctx := clitest.Deadline(t, time.Minute)
		clitest.Until(t, ctx, leader.Name+" leads", func() bool {
			_, _ = adminOf(t, leader).TransferLeadership(ctx, &adminv1.TransferLeadershipRequest{To: leader.Name}) // fails during an election
			return leaderOf(t, c) == leader
		})
		<-time.After(time.Second) // gives the followers time to probe the leader, if they would
		errtest.Must(t, leader.Kill())
		for _, n := range without(c.Nodes, leader) {
			errtest.Must(t, awaitAnswer(ctx, n.LeasequeryTCP, requestor.Config{ClientID: cli.NewDUID()}, source))
		}
		errtest.Must(t, leader.Start())
		errtest.Must(t, c.AwaitReady(ctx))
	}
	for _, n := range old {
		requireNoUnknownConnection(t, n)
	}
}

// requireNoUnknownConnection fails if a node has logged a Raft connection that began with something unknown. Then it makes such a connection,
// to show that the node would have.
func requireNoUnknownConnection(t *testing.T, n *localcluster.Node) {
	t.Helper()
	warning := regexp.MustCompile(`(?i).*(clos(e|ing a) raft connection|unknown rpc).*`)
	logged := func() []string { // if either node stops or is killed while they connect, the preamble is cut short
		return slices.DeleteFunc(warning.FindAllString(logOf(t, n), -1), func(line string) bool {
			return strings.Contains(line, "EOF") || strings.Contains(line, "reset by peer") || strings.Contains(line, net.ErrClosed.Error())
		})
	}
	if lines := logged(); len(lines) > 0 {
		t.Fatalf("%s has logged:\n%s", n.Name, strings.Join(lines, "\n"))
	}
	ctx := clitest.Deadline(t, time.Minute)
	r, err := adminOf(t, n).Members(ctx, &adminv1.MembersRequest{})
	errtest.Must(t, err)
	self := r.GetMembers()[slices.IndexFunc(r.GetMembers(), func(m *adminv1.Member) bool { return m.GetName() == n.Name })]
	clitest.Until(t, ctx, n.Name+" logs an unknown connection", func() bool {
		if conn, err := net.Dial("tcp", self.GetRaftAddress()); err == nil {
			_, _ = conn.Write([]byte(strings.Repeat("unknown ", 32))) // if it fails, it is done again
			conn.Close()
		}
		return len(logged()) > 0
	})
}
