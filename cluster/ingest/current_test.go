package ingest

import (
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// TestFeederHasReportedEverything follows what the leader knows of a feeder that has just started, from its first word to a busy day.
func TestFeederHasReportedEverything(t *testing.T) {
	slowtest.Skip(t)
	n := newLone(t)
	s := New(n, n.state, nil, nil, nil)
	addr := serve(t, s)
	want := func(what string, connected, current bool) {
		t.Helper()
		waittest.Until(t, what, func() bool {
			a, b := s.Feeders("kea", false)
			return a == connected && b == current
		})
	}
	want("nobody has come", false, false)
	f := call(t, addr, "kea", 1)
	f.welcome()
	want("a feeder has come", true, false)
	old, recent := lease(1), lease(2)
	old.AgeMs, recent.AgeMs = time.Hour.Milliseconds(), 0
	f.changes(1, upsert(recent))
	f.acked(1)
	if _, current := s.Feeders("kea", false); current {
		t.Error("a feeder counts as current before its statement, because a client has just renewed")
	}
	f.batch(&ingestv1.Batch{Sequence: 2, Content: &ingestv1.Batch_ResyncBegin{ResyncBegin: &ingestv1.ResyncBegin{}}})
	f.changes(3, upsert(recent))
	f.acked(3)
	if _, current := s.Feeders("kea", false); current {
		t.Error("a feeder counts as current in the middle of its statement")
	}
	f.batch(&ingestv1.Batch{Sequence: 4, Content: &ingestv1.Batch_ResyncEnd{ResyncEnd: &ingestv1.ResyncEnd{}}})
	f.acked(4)
	sent := time.Now()
	f.changes(5, upsert(old))
	f.acked(5)
	if _, current := s.Feeders("kea", false); current && time.Since(sent) < quietTime {
		t.Error("a feeder counts as current that has just told of an old transaction")
	}
	f.changes(6, upsert(recent))
	f.acked(6)
	if _, current := s.Feeders("kea", false); !current {
		t.Error("a feeder does not count as current that tells of what happens now")
	}
	f.changes(7, upsert(old))
	f.acked(7)
	want("the feeder has nothing more to tell", true, true)
	f.report(&ingestv1.Report{Trouble: "is Kea running?"}) // its first, from an agent that cannot say whether it is away
	want("the feeder cannot read its server", true, false)
	f.hangUp()
	want("the feeder has gone", false, false)
}

// TestSuccessorHasReportedEverything: an agent dies in the middle of its full statement. That does not count for the agent in its place, whatever its name.
func TestSuccessorHasReportedEverything(t *testing.T) {
	n := newLone(t)
	s := New(n, n.state, nil, nil, nil)
	addr := serve(t, s)
	for epoch, instance := range []string{"host-a", "host-b"} {
		f := dial(t, addr)
		f.request(&ingestv1.FeedRequest{Request: &ingestv1.FeedRequest_Hello{Hello: &ingestv1.Hello{Source: "kea", Epoch: uint64(epoch + 1), Instance: instance}}})
		f.welcome()
		f.batch(&ingestv1.Batch{Sequence: 1, Content: &ingestv1.Batch_ResyncBegin{ResyncBegin: &ingestv1.ResyncBegin{}}})
		recent := lease(epoch)
		recent.AgeMs = 0
		f.changes(2, upsert(recent))
		f.acked(2)
		if _, current := s.Feeders("kea", false); current {
			t.Errorf("%s counts as current in the middle of its statement", instance)
		}
		if epoch == 0 {
			f.hangUp()
			waittest.Until(t, "the first agent has gone", func() bool { connected, _ := s.Feeders("kea", false); return !connected })
			continue
		}
		f.batch(&ingestv1.Batch{Sequence: 3, Content: &ingestv1.Batch_ResyncEnd{ResyncEnd: &ingestv1.ResyncEnd{}}})
		f.acked(3)
	}
	if _, current := s.Feeders("kea", false); !current {
		t.Error("the second agent does not count as current after its statement")
	}
}

// TestLeaseThatRanOutByTheServersClock: somebody may have set that clock forward, so the lease stays although its server lists it no longer.
func TestLeaseThatRanOutByTheServersClock(t *testing.T) {
	n := newLone(t)
	f := call(t, serve(t, New(n, n.state, nil, nil, nil)), "kea", 1)
	f.welcome()
	early, late := lease(0), lease(1)
	early.Stamp, late.Stamp = 1000, 9000
	for i, listed := range [][]*ingestv1.Change{{upsert(early), upsert(late)}, {upsert(lease(2))}} {
		sequence := uint64(3 * i)
		f.batch(&ingestv1.Batch{Sequence: sequence + 1, Content: &ingestv1.Batch_ResyncBegin{ResyncBegin: &ingestv1.ResyncBegin{Memory: 7}}})
		f.changes(sequence+2, listed...)
		f.batch(&ingestv1.Batch{Sequence: sequence + 3, Content: &ingestv1.Batch_ResyncEnd{ResyncEnd: &ingestv1.ResyncEnd{Now: early.GetStamp() + early.GetValid()}}})
	}
	f.acked(6)
	waittest.Until(t, "what has ended is gone", func() bool { return n.bindings() < 3 })
	if got := n.bindings(); got != 2 {
		t.Errorf("%d leases, want 2: one runs by the server's clock, too, and has ended", got)
	}
}

// TestOldListsDoNotReportEverything follows an agent that lists all leases once a minute. It waited for the cluster in the middle of a list, so that only
// the next one has all renewals.
func TestOldListsDoNotReportEverything(t *testing.T) {
	held := uint32(2 * time.Hour.Milliseconds())
	begin := &ingestv1.RawBatch{Content: &ingestv1.RawBatch_ResyncBegin{ResyncBegin: &ingestv1.ResyncBegin{}}}
	heldBegin := &ingestv1.RawBatch{HeldMs: held, Content: begin.Content}
	end := &ingestv1.RawBatch{Content: &ingestv1.RawBatch_ResyncEnd{ResyncEnd: &ingestv1.ResyncEnd{}}}
	page, heldPage := &ingestv1.RawBatch{}, &ingestv1.RawBatch{HeldMs: held}
	start := time.Now()
	for _, tc := range []struct {
		name    string
		lately  bool // whether the agent fed another leader just before
		batches []*ingestv1.RawBatch
		after   time.Duration // the last batch
		want    bool
	}{
		{"after an old list", false, []*ingestv1.RawBatch{heldBegin, heldPage, page, end}, 50 * time.Second, false},
		{"after an old list, a part of which took long to read", false, []*ingestv1.RawBatch{heldBegin, heldPage, page, page, page, page, end}, 50 * time.Second, false},
		{"after the next list", false, []*ingestv1.RawBatch{heldBegin, heldPage, page, end, begin, page, end}, 3 * time.Second, true},
		{"no list comes", false, []*ingestv1.RawBatch{heldPage}, listPause, true},
		{"while a file is read", false, []*ingestv1.RawBatch{heldPage}, 20 * time.Second, false},
		{"after a short outage", false, []*ingestv1.RawBatch{page}, 3 * time.Second, true},
		{"another leader took the old list", true, nil, 50 * time.Second, false},
		{"another leader took its begin", false, []*ingestv1.RawBatch{page, end}, 50 * time.Second, false},
		{"another leader took the old list, and the next has come", true, []*ingestv1.RawBatch{begin, page, end}, 3 * time.Second, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var p progress
			at := start
			p.begin(true, tc.lately, at)
			for i, b := range tc.batches {
				at = at.Add(30 * time.Second)
				p.took(&ingestv1.RawBatch{Sequence: uint64(i + 1), HeldMs: b.GetHeldMs(), Content: b.GetContent()}, at)
				p.applied(uint64(i+1), b == page) // the page has a client that has just renewed
				p.unsettled.Add(-1)
			}
			if got := p.current(at.Add(tc.after)); got != tc.want {
				t.Errorf("has told everything: %v, want %v", got, tc.want)
			}
		})
	}
}

// TestAgentWithoutItsServerHasNotReportedEverything: the path to the DHCP server comes back after that to the cluster, so an agent that sends nothing
// may not know of the renewals yet.
func TestAgentWithoutItsServerHasNotReportedEverything(t *testing.T) {
	start := time.Now()
	for _, tc := range []struct {
		reports []bool // whether the agent's server is away
		after   time.Duration
		want    bool
	}{
		{[]bool{false}, 3 * time.Second, true},
		{[]bool{true}, 50 * time.Second, false},
		{[]bool{true, true}, listPause, true}, // the server itself may have failed
		{[]bool{false, true}, 3 * time.Second, true},
	} {
		var p progress
		p.begin(true, false, start)
		for _, away := range tc.reports {
			p.heard(away, start)
		}
		if got := p.current(start.Add(tc.after)); got != tc.want {
			t.Errorf("away %v, %v later: has told everything: %v, want %v", tc.reports, tc.after, got, tc.want)
		}
	}
}

// TestBusyFeedersHaveReportedEverything: there is always a batch on its way from a busy server, and may be a begin of its next statement.
func TestBusyFeedersHaveReportedEverything(t *testing.T) {
	now := time.Now()
	var p progress
	p.begin(true, false, now)
	took := func(sequence uint64, content *ingestv1.RawBatch_ResyncBegin) {
		b := &ingestv1.RawBatch{Sequence: sequence}
		if content != nil {
			b.Content = content
		}
		p.took(b, now)
	}
	want := func(what string, want bool) {
		t.Helper()
		if got := p.current(now); got != want {
			t.Errorf("%s, the feeder has told everything: %v, want %v", what, got, want)
		}
	}
	took(7, nil)
	want("before a batch is applied", false)
	took(8, nil)
	p.applied(7, true)
	want("with a newer batch on its way", true)
	took(9, &ingestv1.RawBatch_ResyncBegin{ResyncBegin: &ingestv1.ResyncBegin{}})
	p.applied(8, true)
	want("with a begin on its way", false)
}

// TestPairsHaveReportedEverything: of the two agents of a pair of servers, the one that comes first has nothing to tell.
func TestPairsHaveReportedEverything(t *testing.T) {
	n := newLone(t)
	s := New(n, n.state, nil, nil, nil)
	addr := serve(t, s)
	connect := func(instance string, epoch uint64) *feeder {
		f := dial(t, addr)
		f.request(&ingestv1.FeedRequest{Request: &ingestv1.FeedRequest_Hello{Hello: &ingestv1.Hello{Source: "kea", Epoch: epoch, Instance: instance}}})
		f.welcome()
		return f
	}
	state := func(f *feeder, i int) {
		recent := lease(i)
		recent.AgeMs = 0
		f.batch(&ingestv1.Batch{Sequence: 1, Content: &ingestv1.Batch_ResyncBegin{ResyncBegin: &ingestv1.ResyncBegin{}}})
		f.changes(2, upsert(recent))
		f.batch(&ingestv1.Batch{Sequence: 3, Content: &ingestv1.Batch_ResyncEnd{ResyncEnd: &ingestv1.ResyncEnd{}}})
		f.acked(3)
	}
	active, standby := connect("active", 1), connect("standby", 2)
	state(active, 1)
	state(standby, 2)
	if _, current := s.Feeders("kea", true); !current {
		t.Error("the pair does not count as current after both statements")
	}
	active.hangUp()
	waittest.Until(t, "the standby server's agent speaks for both no more", func() bool { _, current := s.Feeders("kea", true); return !current })
	if _, current := s.Feeders("kea", false); !current {
		t.Error("the source does not count as current although no more agents are expected")
	}
}
