package ingest

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/clustertest"
	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/proof"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// lazyServer is a DHCPv4 server whose agent finds its new leases only in a look.
type lazyServer struct {
	granted chan *ingestv1.Lease4
	frozen  atomic.Bool

	mu   sync.Mutex
	sink feed.Sink
}

func (s *lazyServer) Run(ctx context.Context, sink feed.Sink) error {
	s.mu.Lock()
	s.sink = sink
	link := &ingestv1.Link{Label: "1", Prefixes: []string{"192.0.2.0/24"}, Pools: []string{"192.0.2.0/25"}}
	err := feed.BeginStatement(ctx, sink, feed.Statement{Links: true, Family: ingestv1.Family_FAMILY_IPV4})
	if err == nil {
		err = sink.Change(ctx, &ingestv1.Change{Change: &ingestv1.Change_DefineLink{DefineLink: link}})
	}
	if err == nil {
		err = sink.EndResync(ctx)
	}
	s.mu.Unlock()
	<-ctx.Done()
	return err
}

func (s *lazyServer) Look(ctx context.Context, _ *ingestv1.Look) feed.Proof {
	began := time.Now()
	if s.frozen.Load() {
		<-ctx.Done()
		return feed.Proof{}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.granted) > 0 {
		if s.sink.Change(ctx, upsert4(<-s.granted)) != nil {
			return feed.Proof{}
		}
	}
	if s.sink.Flush(ctx) != nil {
		return feed.Proof{}
	}
	return feed.Proof{Began: began}
}

// ask returns what node i finds out about an address after a look: whether it is leased, and else its vacancy.
func (c *trio) ask(i int, host byte, wait time.Duration) (leased bool, vacancy binding.Vacancy) {
	c.t.Helper()
	a := netip.AddrFrom4([4]byte{192, 0, 2, host})
	set, err := c.services[i].AwaitProof(c.t.Context(), []proof.Key{{Kind: proof.Address, Value: a.AsSlice()}}, wait)
	errtest.Must(c.t, err)
	errtest.Must(c.t, c.Member(i).FSM().Wait(c.t.Context(), set.Index))
	v := c.Member(i).FSM().View()
	defer v.Release()
	_, _, leased = v.FindAddress(a)
	vacancy, _ = v.JudgeAddress(set, a, 0, v.Clock())
	return leased, vacancy
}

func TestEveryNodeFindsWhatTheServerHadWhenItAsked(t *testing.T) {
	t.Parallel()
	c := newTrio(t, clustertest.SlowElections) // ask fails during an election
	server := &lazyServer{granted: make(chan *ingestv1.Lease4, 1)}
	a := c.start("kea4", server)
	waittest.Until(t, "the leases are fed", func() bool { return len(a.Reasons()) == 0 })
	for host := byte(1); host <= 30; host++ {
		server.granted <- lease4(host)
		if leased, _ := c.ask(int(host%3), host, maxWait); !leased {
			t.Fatalf("node %d lacks lease %d after a look", host%3, host)
		}
	}
	refused := lease4(40)
	refused.HostName = make([]byte, 300)
	server.granted <- refused
	waittest.Until(t, "the refused lease is reported", func() bool { // the refusal ends a session
		if _, vacancy := c.ask(0, 40, maxWait); vacancy != binding.InDoubt {
			t.Fatalf("the address of a refused lease is %v", vacancy)
		}
		_, vacancy := c.ask(0, 41, maxWait)
		return vacancy == binding.Free
	})
	if _, vacancy := c.ask(1, 40, maxWait); vacancy != binding.InDoubt {
		t.Errorf("in the next session, the address of a refused lease is %v", vacancy)
	}
	server.frozen.Store(true)
	if _, vacancy := c.ask(2, 41, 50*time.Millisecond); vacancy != binding.InDoubt {
		t.Errorf("with a frozen agent an address is %v", vacancy)
	}
}

func TestARequestDoesNotJoinALookThatHasBegun(t *testing.T) {
	k := &looks{due: make(chan struct{}, 1), sent: &round{sentAt: time.Now()}}
	keys := make([]proof.Key, maxKeys)
	for i := range keys {
		keys[i].Kind = proof.Address
	}
	first := k.ask(keys, time.Hour)
	if first == k.sent || first.all || len(k.due) > 0 {
		t.Error("a request must wait for the next look, and that for the answer to this one")
	}
	if second := k.ask(keys[:1], time.Hour); second != first || !first.all || len(first.keys) != maxKeys {
		t.Error("one look must serve all requests that wait, with a bounded number of keys")
	}
	if k.ask(keys, 0) != nil {
		t.Error("a request waits for an agent that is late")
	}
}

func TestSlowLooksAreShownUntilOneIsInTime(t *testing.T) {
	l, r := &localSession{}, newReports(slog.New(slog.DiscardHandler), fixedComparisons{})
	l.ipv4.Store(true)
	r.take(l, &ingestv1.Report{Instance: "a"})
	for i, took := range []time.Duration{time.Hour, time.Hour, time.Hour, -time.Hour} {
		l.looks.sent = &round{sentAt: time.Now().Add(-took), done: make(chan struct{})}
		errtest.Must(t, l.takeLooked(&ingestv1.Looked{}, 0))
		if problems := r.list()[0].Report.GetProblems(); (len(problems) == 1 && problems[0].GetCode() == SlowLooks) != (i == 2) {
			t.Errorf("after look %d: %v", i, problems)
		}
	}
}

// Each query makes the agent find one renewal. A batch is one log entry, and so at most one transaction of each node.
func TestRenewalsShareTransactionsWhileRelaysAsk(t *testing.T) {
	t.Parallel()
	c := newTrio(t, clustertest.SlowElections) // ask fails during an election
	waittest.Until(t, "the format level is raised", func() bool { return c.Leader().FSM().Level() == fsm.MaxLevel })
	server := &lazyServer{granted: make(chan *ingestv1.Lease4, 1)}
	a := c.start("kea4", server)
	waittest.Until(t, "the leases are fed", func() bool { return len(a.Reasons()) == 0 })
	const renewals = 300
	before, began := a.Totals(), time.Now()
	for i := range renewals {
		server.granted <- lease4(1)
		c.ask(i%3, 99, maxWait)
	}
	if leased, _ := c.ask(0, 1, maxWait); !leased {
		t.Error("the lease is missing")
	}
	waittest.Until(t, "all renewals are acknowledged", func() bool { return a.Totals().Leases == before.Leases+renewals })
	regularLooks := uint64(time.Since(began)/lookEvery) + 1
	if batches := a.Totals().Batches - before.Batches; batches > 2+2*regularLooks { // a late look may follow the agent's own timer
		t.Errorf("%d renewals took %d batches, during %d regular looks", renewals, batches, regularLooks)
	}
}

func TestLoserOfASplitIsSentAgainWhenTheWinnerHasLeft(t *testing.T) {
	v := newLone(t).state.View()
	defer v.Release()
	for name, tc := range map[string]struct {
		prefix, loser string
		lost, won     binding.State
		provenFor     time.Duration // from the begin of the session to its newest proof
		want          bool
	}{
		"the winner has left":         {"2001:db8::/56", "a", binding.Active, binding.Deleted, time.Minute, true},
		"the winner has the prefix":   {"2001:db8::/56", "a", binding.Active, binding.Active, time.Minute, false},
		"the server has dropped it":   {"2001:db8::/56", "a", binding.Reassigned, binding.Deleted, time.Minute, false},
		"the session has just begun":  {"2001:db8::/56", "a", binding.Active, binding.Deleted, time.Second, false},
		"its resync still runs":       {"2001:db8::/56", "a", binding.Active, binding.Deleted, 0, false},
		"the partner's lease lost":    {"2001:db8::/56", "b", binding.Active, binding.Deleted, time.Minute, false},
		"a contest protects a client": {"192.0.2.1/32", "a", binding.Active, binding.Deleted, time.Minute, false},
	} {
		l := localSession{hello: "a", since: v.Clock().Add(-time.Hour)}
		l.session.Source, l.looks.newest.Complete = "kea", l.since.Add(tc.provenFor)
		conflict := binding.Conflict{
			Key:  binding.Key{Prefix: netip.MustParsePrefix(tc.prefix)},
			Lost: binding.Claim{Source: "kea", Agent: tc.loser, State: tc.lost},
			Won:  binding.Claim{Source: "kea", State: tc.won},
		}
		if got := l.hasLeaseThatWinsNow(v, []binding.Conflict{conflict}); got != tc.want {
			t.Errorf("%s: the agent is asked for a resync: %v", name, got)
		}
	}
}
