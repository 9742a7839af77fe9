package systemtest

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/agent"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/internal/test/errtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// startCluster runs a cluster of processes until the test ends.
func startCluster(t testing.TB, nodes int, set ...string) *localcluster.Cluster {
	t.Helper()
	return startConfigured(t, localcluster.Config{Binary: clitest.Binary(t), Dir: t.TempDir(), Nodes: nodes, Set: set})
}

// startConfigured is startCluster for another binary, or in a folder that has something in it.
func startConfigured(t testing.TB, cfg localcluster.Config) *localcluster.Cluster {
	t.Helper()
	c, err := localcluster.New(cfg)
	errtest.Must(t, err)
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Errorf("stop the cluster: %v", err)
		}
	})
	errtest.Must(t, c.Start(clitest.Deadline(t, time.Minute)))
	return c
}

// newAgent makes a feeder of a source.
func newAgent(t testing.TB, c *localcluster.Cluster, name string, s feed.Source) *feed.Agent {
	t.Helper()
	a, err := feed.New(agent.FeedConfig(name, c.GRPC(), 0, slog.New(slog.DiscardHandler), nil), s)
	errtest.Must(t, err)
	return a
}

// adminOf is a client of one node's administration.
func adminOf(t testing.TB, n *localcluster.Node) adminv1.AdminClient {
	t.Helper()
	return adminv1.NewAdminClient(connOf(t, n))
}

// connOf is a connection to a node's gRPC, for as long as the test runs.
func connOf(t testing.TB, n *localcluster.Node) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient(n.GRPC, grpc.WithTransportCredentials(insecure.NewCredentials()))
	errtest.Must(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

// whenLed calls a node until it answers: while the cluster has no leader, as on a busy machine it may for a moment, a node refuses. What it
// refuses for another reason ends the test.
func whenLed(t testing.TB, ctx context.Context, what string, call func() error) {
	t.Helper()
	var err error
	defer func() {
		if err != nil {
			t.Logf("%s: %v", what, err)
		}
	}()
	clitest.Until(t, ctx, what, func() bool {
		if err = call(); err != nil && status.Code(err) != codes.Unavailable {
			t.Fatal(err)
		}
		return err == nil
	})
}

// requireSameState waits until all nodes have applied the same and fails unless their states are equal. It returns how many
// bindings there are.
func requireSameState(t testing.TB, c *localcluster.Cluster) uint64 {
	t.Helper()
	ctx := clitest.Deadline(t, time.Minute)
	for _, n := range c.Nodes { // a read that begins now sees everything acknowledged, on every node
		admin := adminOf(t, n)
		whenLed(t, ctx, "read from "+n.Name, func() error {
			s, err := admin.ListBindings(ctx, &adminv1.ListBindingsRequest{Consistent: true, Source: "nobody"})
			if err == nil {
				_, err = s.Recv()
			}
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		})
	}
	var r *adminv1.StatusResponse
	admin := adminOf(t, c.Nodes[0])
	clitest.Until(t, ctx, "every node tells its state", func() bool { // one that was restarted may not be connected to yet
		whenLed(t, ctx, "status of "+c.Nodes[0].Name, func() (err error) {
			r, err = admin.Status(ctx, &adminv1.StatusRequest{StateHash: true})
			return err
		})
		return !slices.ContainsFunc(r.GetNodes(), func(n *adminv1.NodeStatus) bool { return n.GetStateHash() == "" })
	})
	if len(r.GetNodes()) != len(c.Nodes) {
		t.Fatalf("%d nodes in the status, want %d", len(r.GetNodes()), len(c.Nodes))
	}
	for _, n := range r.GetNodes() {
		if n.GetStateHash() == "" || n.GetStateHash() != r.GetNodes()[0].GetStateHash() {
			t.Errorf("%s has state %q with %d bindings, %s has %q with %d", n.GetName(), n.GetStateHash(), n.GetBindings(),
				r.GetNodes()[0].GetName(), r.GetNodes()[0].GetStateHash(), r.GetNodes()[0].GetBindings())
		}
	}
	return r.GetNodes()[0].GetBindings()
}

// listed is everything that a node lists, by address or prefix: the client and IAID that have it.
func listed(t testing.TB, n *localcluster.Node) (out map[string]string) {
	t.Helper()
	ctx, admin := clitest.Deadline(t, time.Minute), adminOf(t, n)
	whenLed(t, ctx, "list bindings of "+n.Name, func() error {
		out = map[string]string{}
		s, err := admin.ListBindings(ctx, &adminv1.ListBindingsRequest{Consistent: true})
		for err == nil {
			var r *adminv1.ListBindingsResponse
			if r, err = s.Recv(); err != nil {
				break
			}
			for _, b := range r.GetBindings() {
				key := b.GetAddress() + b.GetPrefix()
				if _, twice := out[key]; twice {
					t.Errorf("%s lists %s twice", n.Name, key)
				}
				out[key] = string(b.GetDuid())
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		return err
	})
	return out
}

// requireRejoins wants the others to have everything while a node is out, and the node to have it too once it began anew.
func requireRejoins(t *testing.T, c *localcluster.Cluster, n *localcluster.Node, bindings int) {
	t.Helper()
	for _, other := range c.Nodes {
		if other == n {
			continue
		}
		if got := len(listed(t, other)); got != bindings {
			t.Errorf("%s lists %d bindings while %s is out, want %d", other.Name, got, n.Name, bindings)
		}
	}
	errtest.Must(t, n.Wipe())
	errtest.Must(t, n.Start())
	errtest.Must(t, n.AwaitReady(clitest.Deadline(t, time.Minute)))
	requireSameState(t, c)
}

// leads is the node that leads, as one of those says that run; nil for none.
func leads(t *testing.T, c *localcluster.Cluster, but *localcluster.Node) *localcluster.Node {
	for _, asked := range c.Nodes {
		if !asked.Running() || asked == but {
			continue
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		r, err := adminOf(t, asked).Status(ctx, &adminv1.StatusRequest{})
		cancel()
		for _, n := range c.Nodes {
			if err == nil && n.Name == r.GetLeader() {
				return n
			}
		}
	}
	return nil
}
