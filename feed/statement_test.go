package feed

import (
	"errors"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/leasehold/leasehold/feed/internal/loss"
	"github.com/leasehold/leasehold/internal/test/errtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// TestEndTellsTheServersClock: by it the cluster knows which leases the server lists no longer because they have run out there.
func TestEndTellsTheServersClock(t *testing.T) {
	for _, tc := range []struct {
		Statement
		expiredUntil int64
		want         uint32
	}{
		{Statement{}, 0, 0},
		{Statement{Clock: true}, 1_794_000_000, 1_795_000_000},
		{Statement{Clock: true}, 1_795_000_600, 1_795_000_600},
		{Statement{Clock: true, Skew: -time.Hour}, 0, 1_794_996_400},
		{Statement{Clock: true, All: true}, 0, 0},
	} {
		w := newWindow(1 << 20)
		s := &sink{config: DefaultConfig(), window: w, bodies: newBufferPool(1000), now: func() time.Time { return time.Unix(1_795_000_000, 0) }, onChanges: func(time.Time) {}, subnets: new(subnets), family: new(sourceFamily), loss: new(loss.Record)}
		ended := new(ingestv1.ResyncEnd)
		s.ExpiredUntil(tc.expiredUntil)
		err := errors.Join(s.BeginResync(t.Context(), tc.Statement), s.EndResync(t.Context()), proto.Unmarshal(w.pending[1].body.ReadOnlyData(), ended))
		if err != nil || ended.GetNow() != tc.want {
			t.Errorf("%+v: the server's clock is %d, want %d: %v", tc.Statement, ended.GetNow(), tc.want, err)
		}
	}
}

// TestClockPutForward: leases seem to have run out then, to a DHCP server on the same machine, too. So until the last lease from before has run out,
// each full statement has a memory of its own, and ends nothing by what it lacks. One that had begun before has no end, and the source begins again.
func TestClockPutForward(t *testing.T) {
	var lead, running time.Duration
	clock := &clockCheck{uptime: func() time.Duration { return running }, resync: func() {}}
	clock.local.Lead = func() time.Duration { return lead }
	clock.recordLifetime(5400)
	w := newWindow(1 << 20)
	s := &sink{config: DefaultConfig(), window: w, bodies: newBufferPool(1000), now: time.Now, onChanges: func(time.Time) {}, subnets: new(subnets), family: new(sourceFamily), loss: new(loss.Record), clock: clock}
	begin := func(st Statement) uint64 {
		t.Helper()
		errtest.Must(t, s.BeginResync(t.Context(), st))
		begun := new(ingestv1.ResyncBegin)
		errtest.Must(t, proto.Unmarshal(w.pending[len(w.pending)-1].body.ReadOnlyData(), begun))
		return begun.GetMemory()
	}
	pass := func(by, ahead time.Duration) { lead, running = lead+ahead, running+by }
	for i, tc := range []struct {
		ahead, meanwhile time.Duration // by how much the clock is set before the statement, and before its end
		all              bool
		kept, ends       bool
	}{
		{0, 0, false, true, true},
		{time.Second, 0, false, true, true},
		{-time.Hour, 0, false, false, true}, // it may have been ahead before
		{3 * time.Hour, 0, false, false, true},
		{0, 0, false, false, true},
		{0, 0, false, true, true},
		{0, 3 * time.Hour, false, true, false},
		{0, 0, false, false, true},
		{3 * time.Hour, time.Hour, true, true, true},
	} {
		pass(time.Hour, tc.ahead)
		if got := begin(Statement{Memory: 7, All: tc.all}); (got == 7) != tc.kept || got == 0 {
			t.Errorf("statement %d: memory %d", i, got)
		}
		pass(0, tc.meanwhile)
		if err := s.EndResync(t.Context()); errors.Is(err, errClockSet) == tc.ends {
			t.Errorf("statement %d: %v", i, err)
		}
		if ends := w.pending[len(w.pending)-1].content == resyncEnd; ends != tc.ends {
			t.Errorf("statement %d has an end: %v, want %v", i, ends, tc.ends)
		}
	}
}

func TestRemoteClockStepRequestsOneResync(t *testing.T) {
	resyncs := 0
	clock := &clockCheck{resync: func() { resyncs++ }}
	for _, tc := range []struct {
		skew time.Duration
		want int
	}{{time.Hour, 0}, {-10 * time.Minute, 0}, {-10*time.Minute + 20*time.Second, 0}, {0, 1}, {0, 1}} {
		if clock.noteSkew(tc.skew); resyncs != tc.want {
			t.Errorf("%d resyncs after the skew %v, want %d", resyncs, tc.skew, tc.want)
		}
	}
}
