package database_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/leasetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/logtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// sqlAgent is a running Server that reads a database.
type sqlAgent struct {
	*kea.Server
	t       *testing.T
	sink    *sqlSink
	log     logtest.Buffer
	resyncs int // how many the sink had at the start
	stop    func()
}

// sqlSink is a sink that can stall, like a cluster without a leader.
type sqlSink struct {
	*leasetest.Sink
	stall sync.Mutex // while the test holds it, the sink takes no change
}

func newSQLSink() *sqlSink { return &sqlSink{Sink: leasetest.NewSink(time.Time{})} }

func (s *sqlSink) Change(ctx context.Context, c *ingestv1.Change) error {
	s.stall.Lock()
	defer s.stall.Unlock()
	return s.Sink.Change(ctx, c)
}

// config returns the configuration of an agent for the lab's server, and for further ones.
func (l *sqlLab) config(more ...*leasetest.Database) kea.ServerConfig {
	return kea.ServerConfig{Database: kea.DatabaseConfig{URL: l.db.URL(more...), PasswordFile: l.db.WritePassword()}, IPv4: l.ipv4}
}

// launch starts an agent, and waits for nothing.
func (l *sqlLab) launch(config kea.ServerConfig, sink *sqlSink) *sqlAgent {
	l.t.Helper()
	a := &sqlAgent{t: l.t, sink: sink, resyncs: sink.Seen().Resyncs}
	config.Logger = slog.New(slog.NewTextHandler(&a.log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	var err error
	a.Server, err = kea.NewServer(config)
	errtest.Must(l.t, err)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := a.Run(ctx, sink); ctx.Err() == nil {
			l.t.Errorf("the agent has ended by itself: %v", err)
		}
	})
	a.stop = func() { cancel(); running.Wait() }
	l.t.Cleanup(func() {
		condition := a.Condition()
		if a.stop(); l.t.Failed() {
			steps := sink.Seen().Steps
			l.t.Logf("condition: %+v\nlast steps: %q\nlog:\n%.4000s", condition, steps[max(0, len(steps)-20):], &a.log)
		}
	})
	return a
}

// start inserts the leases, starts an agent, and waits until that has proven them.
func (l *sqlLab) start(leases ...sqlLease) *sqlAgent {
	l.t.Helper()
	if len(leases) > 0 {
		l.sql(l.insert(leases...))
	}
	a := l.launch(l.config(), newSQLSink())
	a.mustProve(leases...)
	return a
}

func (a *sqlAgent) look() feed.Proof { return a.Look(a.t.Context(), &ingestv1.Look{All: true}) }

// prove returns the first look that proves something.
func (a *sqlAgent) prove() (p feed.Proof) {
	a.t.Helper()
	waittest.Until(a.t, "a look proves something", func() bool { p = a.look(); return !p.Began.IsZero() })
	return p
}

// mustProve checks that the sink has exactly these leases at the first look that proves something.
func (a *sqlAgent) mustProve(leases ...sqlLease) feed.Proof {
	a.t.Helper()
	p := a.prove()
	a.mustHave(leases...)
	return p
}

// mustHave checks that the sink has exactly these leases now.
func (a *sqlAgent) mustHave(leases ...sqlLease) {
	a.t.Helper()
	const form = "client %x, IAID %d, given at %d for %d s"
	got, want := map[netip.Prefix]string{}, map[netip.Prefix]string{}
	for p, r := range a.sink.Seen().Leases {
		if got[p] = fmt.Sprintf(form, r.GetDuid(), r.GetIaid(), r.GetStamp(), r.GetValid()); r.V4 != nil {
			got[p] = fmt.Sprintf(form, r.V4.GetHardwareAddress(), 0, r.V4.GetStamp(), r.V4.GetValid())
		}
	}
	for _, r := range leases {
		want[r.prefix] = fmt.Sprintf(form, r.client, r.iaid, r.transaction, r.valid)
	}
	if maps.Equal(got, want) {
		return
	}
	for p, text := range want {
		if got[p] == text {
			delete(got, p)
			delete(want, p)
		}
	}
	a.t.Fatalf("the sink differs in:\n%.1000s\nwant:\n%.1000s", fmt.Sprint(got), fmt.Sprint(want))
}

// mustRefuse waits until the agent's trouble has the text, and checks that a look then proves nothing.
func (a *sqlAgent) mustRefuse(text string) {
	a.t.Helper()
	a.awaitTrouble(text)
	if !a.look().Began.IsZero() {
		a.t.Fatalf("a look proves something in spite of %q", text)
	}
}

func (a *sqlAgent) awaitTrouble(text string) {
	a.t.Helper()
	waittest.Until(a.t, "the trouble has "+text, func() bool { return strings.Contains(a.Condition().Trouble, text) })
}

// awaitResyncs waits until the agent has completed n resyncs since its start.
func (a *sqlAgent) awaitResyncs(n int) {
	a.t.Helper()
	waittest.Until(a.t, fmt.Sprintf("resync %d has ended", n), func() bool { return a.sink.Seen().Resyncs >= a.resyncs+n })
}

// mustKeepSession checks that the agent has needed no second snapshot, and has no trouble. So the log has brought all changes.
func (a *sqlAgent) mustKeepSession() {
	a.t.Helper()
	if n, trouble := a.sink.Seen().Resyncs-a.resyncs, a.Condition().Trouble; n != 1 || trouble != "" {
		a.t.Fatalf("%d resyncs, and the trouble %q; want one, and none", n, trouble)
	}
}

func (a *sqlAgent) memory() uint64 { return a.sink.Seen().Begun.Memory }
