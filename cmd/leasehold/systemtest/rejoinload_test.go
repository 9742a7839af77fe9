package systemtest

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/synthetic"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// TestRejoinUnderLoad: a node is killed and comes back with an empty disk, while leases are renewed and requestors ask the other nodes. It gets all
// data, without an election or a lost answer, and in the end all states are equal. LEASEHOLD_BINDINGS is the number of bindings: 10 million need 12
// GB of memory.
func TestRejoinUnderLoad(t *testing.T) {
	slowtest.SkipUnlessLong(t, "other tests on the machine could cause an election")
	bindings := amount(t, "LEASEHOLD_BINDINGS", 1_000_000)
	c := startCluster(t, 3, "udp.rate=0")
	source, err := synthetic.New(synthetic.Config{Leases: bindings, Relays: 20, Seed: 1, Valid: 86400})
	errtest.Must(t, err)
	limit := time.Minute + time.Duration(bindings)*50*time.Microsecond
	begin := time.Now()
	errtest.Must(t, newAgent(t, c, "many", source).Run(clitest.Deadline(t, limit)))
	t.Logf("%d bindings are there after %v", bindings, time.Since(begin).Round(time.Millisecond))
	leader, term := leaderOf(t, c), termOf(t, c.Nodes[0])
	others := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *localcluster.Node) bool { return n == leader })
	out, asked := others[0], others[1]

	stopRenewals := renewAlways(t, c, source)
	stopAsking := timeAnswers(t, asked, source)
	errtest.Must(t, out.Kill())
	errtest.Must(t, out.Wipe())
	begin = time.Now()
	errtest.Must(t, out.Start())
	errtest.Must(t, out.AwaitReady(clitest.Deadline(t, limit)))
	t.Logf("%s is ready again after %v", out.Name, time.Since(begin).Round(time.Millisecond))
	stopAsking()
	stopRenewals()
	if now := termOf(t, asked); now != term {
		t.Errorf("the cluster is in term %d, was in %d: there was an election", now, term)
	}
	if n := requireSameState(t, c); n != uint64(bindings) {
		t.Errorf("%d bindings, want %d", n, bindings)
	}
}

func termOf(t *testing.T, n *localcluster.Node) (term uint64) {
	t.Helper()
	ctx, admin := clitest.Deadline(t, time.Minute), adminOf(t, n)
	whenLed(t, ctx, "status of "+n.Name, func() error {
		r, err := admin.Status(ctx, &adminv1.StatusRequest{})
		term = r.GetTerm()
		return err
	})
	return term
}

// timeAnswers asks a node for one lease after the other over UDP until the function that it returns is called. Each must be answered.
func timeAnswers(t *testing.T, n *localcluster.Node, source *synthetic.Source) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var asking sync.WaitGroup
	var took []time.Duration
	config := requestor.Config{ClientID: cli.NewDUID()}
	asking.Go(func() {
		i := 0
		every(ctx, 5*time.Millisecond, func() {
			i++
			q := requestor.Query{Type: dhcpv6.QueryByAddress, Address: source.Client(i * 7919 % source.Clients()).Address}
			found, begin := 0, time.Now()
			err := requestor.QueryUDP(context.WithoutCancel(ctx), []string{n.LeasequeryUDP}, config, q, func(*requestor.Client) error { found++; return nil })
			if err != nil || found != 1 {
				t.Errorf("query %d by address, while a node joins: %d clients, %v", i, found, err)
			}
			took = append(took, time.Since(begin))
		})
	})
	return func() {
		cancel()
		asking.Wait()
		slices.Sort(took)
		t.Logf("%d answers over UDP meanwhile: p50 %v, p99 %v, slowest %v", len(took), took[len(took)/2], took[len(took)*99/100], took[len(took)-1])
	}
}

// renewAlways renews the leases, 14,000 a second, until the function that it returns is called.
func renewAlways(t *testing.T, c *localcluster.Cluster, source *synthetic.Source) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	agent := newAgent(t, c, "many", renewals{source})
	go func() { ended <- agent.Run(ctx) }()
	return func() {
		cancel()
		<-ended // ctx's, unless the test has failed already
		if n := agent.Totals().Leases; n == 0 {
			t.Error("nothing was renewed meanwhile")
		} else {
			t.Logf("%d renewals meanwhile", n)
		}
	}
}

// renewals states leases again and again, with newer transactions.
type renewals struct{ *synthetic.Source }

func (r renewals) Run(ctx context.Context, sink feed.Sink) error {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	s := &steadily{Sink: sink, tick: tick.C}
	for {
		if err := r.Source.Run(ctx, s); err != nil {
			return err
		}
	}
}

// steadily lets 140 changes through at each tick.
type steadily struct {
	feed.Sink
	tick   <-chan time.Time
	stated int
}

// BeginResync does nothing: renewals are no full statement.
func (s *steadily) BeginResync(context.Context, feed.Statement) error { return nil }

// EndResync does nothing.
func (s *steadily) EndResync(context.Context) error { return nil }

func (s *steadily) Change(ctx context.Context, c *ingestv1.Change) error {
	if err := s.Sink.Change(ctx, c); err != nil {
		return err
	}
	if s.stated++; s.stated%140 != 0 {
		return nil
	}
	if err := s.Flush(ctx); err != nil {
		return err
	}
	select {
	case <-s.tick:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
