package systemtest

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/agent"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/command/query"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/feed/synthetic"
	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// quick are the timers of clusters whose nodes come and go.
var quick = []string{"raft.heartbeat_timeout=500ms", "raft.election_timeout=500ms", "raft.leader_lease=400ms"}

// TestNodeIsAddedReplacedAndWiped takes a cluster through an operator's year: a fourth node is added, a node whose disk is gone
// comes back at its old address, another is replaced at a new one. All the while the other voters are voters and leases come in.
func TestNodeIsAddedReplacedAndWiped(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, quick...)
	feedAll(t, c.GRPC(), 2000)
	four := addNode(t, c)
	requireNoVote(t, c, four.ID)
	requirePromotion(t, c, four.ID)
	requireSame(t, c, 2000)

	three := c.Nodes[2]
	old := three.ID
	errtest.Must(t, three.Kill())
	errtest.Must(t, three.Wipe())
	feedAll(t, c.GRPC(), 3000)
	stays := watchVoters(t, c, "node1", "node2", "node4")
	errtest.Must(t, three.Start())
	errtest.Must(t, three.AwaitReady(clitest.Deadline(t, time.Minute)))
	if three.ID == old {
		t.Errorf("node3 lost its disk and kept its id %s", old)
	}
	requireNoVote(t, c, three.ID)
	feedAll(t, c.GRPC(), 4000)
	requirePromotion(t, c, three.ID)
	clitest.Until(t, clitest.Deadline(t, time.Minute), "the new node3 is a member in the place of the old one", func() bool {
		s := membersOf(t, c.Nodes[0])
		return len(s) == 4 && !slices.ContainsFunc(s, func(m *adminv1.Member) bool { return m.GetId() == old })
	})
	stays()
	requireSame(t, c, 4000)

	two := c.Nodes[1]
	errtest.Must(t, two.Kill())
	errtest.Must(t, two.Wipe())
	five := addNode(t, c, "name=node2")
	requireNoVote(t, c, five.ID)
	requirePromotion(t, c, five.ID)
	grpc := "--cluster=" + c.Nodes[0].GRPC
	if status, _, stderr := clitest.Run(t, "remove", "node2", grpc); status == 0 || !strings.Contains(stderr, "2 members have the name") {
		t.Errorf("remove of an ambiguous name: %d, %s", status, stderr)
	}
	requireOut(t, "remove", two.ID, grpc)
	c.Nodes = slices.DeleteFunc(c.Nodes, func(n *localcluster.Node) bool { return n == two })
	clitest.Until(t, clitest.Deadline(t, time.Minute), "there are four voters", func() bool { return len(voterIDs(membersOf(t, c.Nodes[0]))) == 4 })
	requireSame(t, c, 4000)
	testWipedInPart(t, c, four)
}

// testWipedInPart takes away parts of what a node has on disk: it refuses to start, and says what to do.
func testWipedInPart(t *testing.T, c *localcluster.Cluster, n *localcluster.Node) {
	t.Helper()
	errtest.Must(t, n.Stop(time.Minute))
	for _, lost := range []struct{ file, says string }{{"raft.db", "could vote twice"}, {"identity.json", "the id of the node is unknown"}} {
		path := n.DataDir() + "/" + lost.file
		errtest.Must(t, os.Rename(path, path+".lost"))
		errtest.Must(t, n.Start())
		<-n.Exited()
		log, err := n.Log()
		errtest.Must(t, err)
		if end := log[max(0, len(log)-1000):]; !strings.Contains(end, lost.says) || !strings.Contains(end, "empty") || !strings.Contains(end, n.DataDir()) {
			t.Errorf("without %s: %s", lost.file, end)
		}
		errtest.Must(t, os.Rename(path+".lost", path))
	}
	errtest.Must(t, n.Start())
	errtest.Must(t, n.AwaitReady(clitest.Deadline(t, time.Minute)))
	requireSame(t, c, 4000)
}

// TestEveryAddressChanges gives each node other ports, one after the other, and then, as no quorum could, all at once: one node goes
// on and the others join it anew.
func TestEveryAddressChanges(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, quick...)
	feedAll(t, c.GRPC(), 2000)
	for _, n := range c.Nodes {
		id := n.ID
		errtest.Must(t, n.Stop(time.Minute))
		errtest.Must(t, n.Move())
		errtest.Must(t, n.Start())
		errtest.Must(t, n.AwaitReady(clitest.Deadline(t, time.Minute)))
		clitest.Until(t, clitest.Deadline(t, time.Minute), "every node knows the new address", func() bool {
			for _, other := range c.Nodes {
				i := slices.IndexFunc(membersOf(t, other), func(m *adminv1.Member) bool { return m.GetId() == id && m.GetGrpcAddress() == n.GRPC })
				if i < 0 {
					return false
				}
			}
			return n.ID == id
		})
	}
	feedAll(t, c.GRPC(), 3000)
	requireSame(t, c, 3000)
	for _, n := range c.Nodes {
		errtest.Must(t, n.Stop(time.Minute))
		errtest.Must(t, n.Move())
	}
	newest := newestOf(t, c.Nodes)
	others := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *localcluster.Node) bool { return n == newest })
	recoverNode(t, newest, others)
	errtest.Must(t, newest.Start())
	errtest.Must(t, newest.AwaitReady(clitest.Deadline(t, time.Minute)))
	cfg, _, err := config.Load(newest.Config, nil)
	errtest.Must(t, err)
	for _, n := range others {
		errtest.Must(t, n.Wipe())
		errtest.Must(t, n.Configure(fmt.Sprintf("cluster.join=[%q]", cfg.Gossip.Listen)))
		errtest.Must(t, n.Start())
	}
	errtest.Must(t, c.AwaitReady(clitest.Deadline(t, time.Minute)))
	feedAll(t, c.GRPC(), 3500)
	requireSame(t, c, 3500)
}

// TestLeaveIsForGoodAndStopIsNot stops a member, removes the leader, has a node leave, and keeps the last voter.
func TestLeaveIsForGoodAndStopIsNot(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, quick...)
	feedAll(t, c.GRPC(), 500)
	all := "--cluster=" + strings.Join(c.GRPC(), ",")
	errtest.Must(t, c.Nodes[2].Stop(time.Minute))
	if n := len(voterIDs(membersOf(t, c.Nodes[0]))); n != 3 {
		t.Fatalf("%d voters after a stop, want 3: a stop is no leave", n)
	}
	if status, _, stderr := clitest.Run(t, "remove", "node2", "--cluster="+c.Nodes[0].GRPC); status == 0 || !strings.Contains(stderr, "node3") {
		t.Errorf("remove one of the two that run: status %d, %s", status, stderr)
	}
	errtest.Must(t, c.Nodes[2].Start())
	errtest.Must(t, c.Nodes[2].AwaitReady(clitest.Deadline(t, time.Minute)))

	leader := leaderOf(t, c)
	requireOut(t, "remove", leader.Name, all)
	clitest.Until(t, clitest.Deadline(t, time.Minute), "the removed leader says so", func() bool { return strings.Contains(readyz(t, leader), "removed") })
	errtest.Must(t, leader.Stop(time.Minute))
	before, err := leader.Log()
	errtest.Must(t, err)
	errtest.Must(t, leader.Start())
	clitest.Until(t, clitest.Deadline(t, time.Minute), "the removed node says what to do", func() bool {
		log, err := leader.Log()
		errtest.Must(t, err)
		return strings.Contains(log[len(before):], "was removed from its cluster") && strings.Contains(log[len(before):], leader.DataDir())
	})
	rest := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *localcluster.Node) bool { return n == leader })
	errtest.Must(t, leader.Stop(time.Minute))
	errtest.Must(t, leader.Wipe())
	errtest.Must(t, leader.Start())
	errtest.Must(t, leader.AwaitReady(clitest.Deadline(t, time.Minute)))
	requireNoVote(t, c, leader.ID)
	requirePromotion(t, c, leader.ID)
	requireSame(t, c, 500)

	requireOut(t, "leave", "--cluster="+leader.GRPC)
	errtest.Must(t, leader.Stop(time.Minute))
	requireOut(t, "leave", "--cluster="+rest[0].GRPC)
	errtest.Must(t, rest[0].Stop(time.Minute))
	if status, _, stderr := clitest.Run(t, "leave", "--cluster="+rest[1].GRPC); status == 0 || !strings.Contains(stderr, "last voter") {
		t.Errorf("the last voter leaves: %d, %s", status, stderr)
	}
	feedAll(t, []string{rest[1].GRPC}, 600)
}

// TestRegion has two nodes without a vote beside three voters. They answer relays by the same rule, are never elected, and their
// silence holds up nobody; their vote comes and goes with their configuration.
func TestRegion(t *testing.T) {
	t.Parallel()
	impatient := append(slices.Clone(quick), "read.max_staleness=3s", "read.hold=1s")
	c := startCluster(t, 3, impatient...)
	source := feedAll(t, c.GRPC(), 1000)
	far := []*localcluster.Node{addNode(t, c, append(impatient, "cluster.non_voter=true")...), addNode(t, c, append(impatient, "cluster.non_voter=true")...)}
	voters := voterIDs(membersOf(t, c.Nodes[0]))
	ask := func(n *localcluster.Node) (status int, stderr string) {
		status, _, stderr = clitest.Run(t, "query", "address", source.Client(1).Address.String(), "--server", n.LeasequeryTCP, "--rounds=1")
		return status, stderr
	}
	for _, n := range far {
		clitest.Until(t, clitest.Deadline(t, time.Minute), n.Name+", a non-voter, answers", func() bool { status, _ := ask(n); return status == 0 })
		errtest.Must(t, n.Signal(syscall.SIGSTOP))
	}
	feedAll(t, c.GRPC(), 2000) // with both non-voters frozen
	for _, n := range far {
		errtest.Must(t, n.Signal(syscall.SIGCONT))
	}
	errtest.Must(t, far[0].Kill())
	clitest.Until(t, clitest.Deadline(t, time.Minute), "the other non-voter answers", func() bool { status, _ := ask(far[1]); return status == 0 })
	errtest.Must(t, far[0].Start())
	errtest.Must(t, c.AwaitReady(clitest.Deadline(t, time.Minute)))
	requireSame(t, c, 2000)
	if now := voterIDs(membersOf(t, c.Nodes[0])); !slices.Equal(now, voters) {
		t.Errorf("voters %v came to be %v", voters, now)
	}
	for _, n := range c.Nodes[:2] {
		errtest.Must(t, n.Kill())
	}
	for _, n := range far { // one of three voters and both non-voters are no quorum, and elect nobody
		clitest.Until(t, clitest.Deadline(t, time.Minute), "a non-voter says that it is stale and knows no leader", func() bool {
			r := readyz(t, n)
			return strings.Contains(r, "stale") && strings.Contains(r, "no leader")
		})
		if status, stderr := ask(n); status != query.ExitRefused && status != 1 || !strings.Contains(stderr, "QueryTerminated") {
			t.Errorf("%s answers %d without a quorum: %s", n.Name, status, stderr)
		}
	}
	errtest.Must(t, c.Nodes[0].Start())
	errtest.Must(t, c.Nodes[1].Start())
	errtest.Must(t, c.AwaitReady(clitest.Deadline(t, time.Minute)))
	testVoteByConfiguration(t, c, far[0])
	requireSame(t, c, 2000)
}

// testVoteByConfiguration gives a non-voter a vote by its configuration, and takes it again.
func testVoteByConfiguration(t *testing.T, c *localcluster.Cluster, n *localcluster.Node) {
	t.Helper()
	for _, nonVoter := range []bool{false, true} {
		errtest.Must(t, n.Stop(time.Minute))
		errtest.Must(t, n.Configure(fmt.Sprintf("cluster.non_voter=%v", nonVoter), "cluster.bootstrap_expect=1")) // which counts only when a cluster is created
		errtest.Must(t, n.Start())
		errtest.Must(t, n.AwaitReady(clitest.Deadline(t, time.Minute)))
		clitest.Until(t, clitest.Deadline(t, 10*time.Minute), fmt.Sprintf("cluster.non_voter: %v is so", nonVoter), func() bool {
			return slices.Contains(voterIDs(membersOf(t, c.Nodes[0])), n.ID) != nonVoter
		})
	}
}

// addNode adds a node to the cluster and waits until it is ready.
func addNode(t *testing.T, c *localcluster.Cluster, set ...string) *localcluster.Node {
	t.Helper()
	n, err := c.Add(append(slices.Clone(quick), set...)...)
	errtest.Must(t, err)
	errtest.Must(t, n.Start())
	errtest.Must(t, n.AwaitReady(clitest.Deadline(t, time.Minute)))
	return n
}

// requireNoVote waits until the status lists a member that was just admitted: it must be without a vote.
func requireNoVote(t *testing.T, c *localcluster.Cluster, id string) {
	t.Helper()
	clitest.Until(t, clitest.Deadline(t, time.Minute), id+" is listed", func() bool {
		n, listed := statusOf(t, c, id)
		if listed && n.Voter {
			t.Errorf("%s was never seen without a vote", id)
		}
		return listed
	})
}

// requirePromotion waits until a member has its vote.
func requirePromotion(t *testing.T, c *localcluster.Cluster, id string) {
	t.Helper()
	seen := ""
	clitest.Until(t, clitest.Deadline(t, 10*time.Minute), id+" has a vote", func() bool {
		n, _ := statusOf(t, c, id)
		if n.State != seen {
			t.Logf("%s is %s, voter %v, with %d bindings", n.Name, n.State, n.Voter, n.Bindings)
		}
		seen = n.State
		return n.Voter
	})
}

// statusOf is a member's part of the status.
func statusOf(t *testing.T, c *localcluster.Cluster, id string) (n nodeReport, listed bool) {
	t.Helper()
	var s statusReport
	requireJSON(t, &s, "status", "--json", "--cluster="+strings.Join(c.GRPC(), ","))
	for _, n := range s.Nodes {
		if n.ID == id {
			return n, true
		}
	}
	return nodeReport{}, false
}

// watchVoters looks at the membership until the function that it returns is called: the named ones are voters all the time.
func watchVoters(t *testing.T, c *localcluster.Cluster, names ...string) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var watching sync.WaitGroup
	watching.Go(func() {
		looks := 0
		tick := time.NewTicker(50 * time.Millisecond)
		defer tick.Stop()
		for ctx.Err() == nil {
			voters := map[string]bool{}
			for _, m := range membersOf(t, c.Nodes[0]) {
				voters[m.GetName()] = voters[m.GetName()] || m.GetVoter()
			}
			for _, name := range names {
				if !voters[name] {
					t.Errorf("%s has no vote during the replacement", name)
				}
			}
			looks++
			<-tick.C
		}
		t.Logf("looked at the membership %d times", looks)
	})
	return func() {
		cancel()
		watching.Wait()
	}
}

func voterIDs(members []*adminv1.Member) (out []string) {
	for _, m := range members {
		if m.GetVoter() {
			out = append(out, m.GetId())
		}
	}
	slices.Sort(out)
	return out
}

// feedAll states that there are so many generated leases, all of one source, and no others.
func feedAll(t *testing.T, grpc []string, leases int) *synthetic.Source {
	t.Helper()
	source, err := synthetic.New(synthetic.Config{Leases: leases, Relays: 5, Seed: 1, Valid: 86400})
	errtest.Must(t, err)
	if _, err := agent.RunAgent(clitest.Deadline(t, time.Minute), agent.FeedConfig("year", grpc, 0, slog.New(slog.DiscardHandler), nil), source); err != nil {
		t.Fatalf("feed: %v", err)
	}
	return source
}

func requireSame(t *testing.T, c *localcluster.Cluster, leases uint64) {
	t.Helper()
	if n := requireSameState(t, c); n != leases {
		t.Errorf("%d bindings, want %d", n, leases)
	}
}

// membersOf is the membership as a node knows it.
func membersOf(t *testing.T, n *localcluster.Node) []*adminv1.Member {
	t.Helper()
	r, err := adminOf(t, n).Members(clitest.Deadline(t, time.Minute), &adminv1.MembersRequest{})
	errtest.Must(t, err)
	return r.GetMembers()
}

func requireRun(t *testing.T, args ...string) string {
	t.Helper()
	status, stdout, stderr := clitest.Run(t, args...)
	if status != 0 {
		t.Fatalf("leasehold %s: status %d\n%s%s", strings.Join(args, " "), status, stdout, stderr)
	}
	return stdout
}

// requireOut has a member removed, or leave. Whoever is told that the leader was lost meanwhile, as on a busy machine it may be, tries again.
func requireOut(t *testing.T, args ...string) {
	t.Helper()
	tried := false
	clitest.Until(t, clitest.Deadline(t, time.Minute), strings.Join(args, " "), func() bool {
		status, _, stderr := clitest.Run(t, args...)
		led := !slices.ContainsFunc([]error{cluster.ErrNotLeader, cluster.ErrNoLeader, cluster.ErrUnknown}, func(err error) bool {
			return strings.Contains(stderr, err.Error())
		})
		if status == 0 || tried && led && strings.Contains(stderr, cluster.ErrNoMember.Error()) {
			return true
		}
		if tried = true; led && !strings.Contains(stderr, "transfer leadership") {
			t.Fatalf("leasehold %s: status %d\n%s", strings.Join(args, " "), status, stderr)
		}
		t.Logf("leasehold %s: %s", strings.Join(args, " "), stderr)
		return false
	})
}

// readyz is what a node says of its readiness; empty when it cannot be asked.
func readyz(t *testing.T, n *localcluster.Node) string {
	t.Helper()
	client := http.Client{Timeout: 5 * time.Second}
	defer client.CloseIdleConnections()
	r, err := client.Get("http://" + n.HTTP + "/readyz")
	if err != nil {
		return ""
	}
	defer r.Body.Close()
	b, err := io.ReadAll(r.Body)
	errtest.Must(t, err)
	return string(b)
}
