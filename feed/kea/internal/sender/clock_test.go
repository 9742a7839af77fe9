package sender_test

import (
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/merge"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/leasetest"
)

// TestAgentRestartedAfterKeasClockWasSetForward: a new agent finds the same Kea, which lists no lease that seems to have run out.
func TestAgentRestartedAfterKeasClockWasSetForward(t *testing.T) {
	sink, ahead := leasetest.NewSink(time.Unix(keatest.SomeCLTT, 0)), int64(0)
	for _, listed := range [][]int{{1, 2}, {3}, {3}} {
		h := keatest.NewHand(t, false)
		h.Running = keatest.Sender(h.Server).NewRun(t.Context(), sink)
		for range 2 {
			keatest.State(h.Server).Clock.Pushed.Note(keatest.SomeCLTT+ahead, h.Now)
		}
		h.Push(keatest.Numbered(3, keatest.SomeCLTT+ahead))
		h.Say(merge.Lister, &input.Begin{Memory: 1})
		for _, n := range listed {
			h.Say(merge.Lister, input.Snapshot{Rows: []record.Row{keatest.Numbered(n, keatest.SomeCLTT+ahead)}, Asked: h.Tick()})
		}
		h.Say(merge.Lister, input.End{})
		if got := len(sink.Seen().Leases); got != 3 {
			t.Errorf("%d leases, want 3: clients have them", got)
		}
		ahead = 3 * 3600
	}
}

// TestDeletedWhileAClockIsAhead: with flush-reclaimed-timer-wait-time 0, Kea writes the same line for a lease that only seems to have run out as
// for a released one. Its client is online.
func TestDeletedWhileAClockIsAhead(t *testing.T) {
	deleted := func(i int, cltt int64) record.Row {
		r := keatest.Numbered(i, cltt)
		r.Valid, r.Expire = 0, cltt
		return r
	}
	for _, back := range []bool{false, true} { // before the agent has read the lines
		h := keatest.NewHand(t, true)
		lead := time.Duration(0)
		keatest.State(h.Server).Clock.Local.Lead = func() time.Duration { return lead }
		set := func(by time.Duration) {
			h.Now, lead = h.Now.Add(by), lead+by
			h.Condition() // the agent asks for it all the time
		}
		h.Say(merge.Journal, input.Changes{Rows: []record.Row{keatest.Numbered(1, keatest.SomeCLTT), keatest.Numbered(2, keatest.SomeCLTT), keatest.Numbered(3, keatest.SomeCLTT), keatest.Numbered(4, keatest.SomeCLTT)}})
		h.Say(merge.Journal, input.Changes{Rows: []record.Row{deleted(4, keatest.SomeCLTT)}})
		h.Holds(1, 2, 3)
		set(24 * time.Hour)
		if back {
			set(-24 * time.Hour)
		}
		released := keatest.Numbered(3, keatest.SomeCLTT)
		released.State = record.StateReleased
		h.Say(merge.Journal, input.Changes{Rows: []record.Row{deleted(1, keatest.SomeCLTT), deleted(2, keatest.SomeCLTT), released}})
		h.Holds(1, 2)
		h.Say(merge.Journal, input.Snapshot{Rows: []record.Row{deleted(1, keatest.SomeCLTT), deleted(2, keatest.SomeCLTT)}, Asked: h.Tick()}) // the file is read again
		h.Holds(1, 2)
		h.Now = h.Now.Add(time.Minute)
		renewed := h.Now.Unix()
		h.Say(merge.Journal, input.Changes{Rows: []record.Row{keatest.Numbered(1, renewed), deleted(1, renewed)}})
		h.Holds(2)
	}
}

// TestReleasedAfterAClockStep: by default Kea marks an expired lease before it deletes it. So a deletion without that mark is a release.
func TestReleasedAfterAClockStep(t *testing.T) {
	h := keatest.NewHand(t, true)
	var lead time.Duration
	keatest.State(h.Server).Clock.Local.Lead = func() time.Duration { return lead }
	keatest.State(h.Server).NoteSetup(input.Setup{Known: true, KeepsExpired: true})
	rows := []record.Row{keatest.Numbered(1, keatest.SomeCLTT), keatest.Numbered(2, keatest.SomeCLTT), keatest.Numbered(3, keatest.SomeCLTT)}
	h.Say(merge.Journal, input.Changes{Rows: rows})
	lead = 24 * time.Hour
	h.Now = h.Now.Add(lead)
	for i := range rows {
		rows[i].Valid, rows[i].Expire = 0, keatest.SomeCLTT
	}
	rows[1].State = record.StateReclaimed
	rows[2].DUID = nil // the agent has only found that Kea lacks it
	h.Say(merge.Journal, input.Changes{Rows: rows})
	h.Holds(2, 3)
}

// TestKeasClockWasAheadBeforeTheAgentStarted: a reclaimed lease that has not run out yet shows it.
func TestKeasClockWasAheadBeforeTheAgentStarted(t *testing.T) {
	const now = keatest.SomeCLTT
	lease := func(n int, valid uint32, state uint8) record.Row {
		r := keatest.Numbered(n, now)
		r.Valid, r.Expire, r.State = valid, now+int64(valid), state
		return r
	}
	for name, tc := range map[string]struct {
		listed []record.Row
		want   int64
	}{
		"no lease was reclaimed":      {[]record.Row{lease(2, 600, record.StateDefault), lease(3, 86400, record.StateDefault)}, 0},
		"a lease was reclaimed early": {[]record.Row{lease(2, 600, record.StateReclaimed), lease(3, 900, record.StateDefault)}, now + 600},
	} {
		h, sink := keatest.NewHand(t, false), &expirySink{Sink: leasetest.NewSink(time.Unix(now, 0))}
		h.Running = keatest.Sender(h.Server).NewRun(t.Context(), sink)
		h.Say(merge.Lister, &input.Begin{Memory: 1})
		h.Say(merge.Lister, input.Snapshot{Rows: tc.listed, Asked: h.Tick()})
		h.Say(merge.Lister, input.End{})
		if sink.until != tc.want {
			t.Errorf("%s: leases may be dropped up to %d, want %d", name, sink.until, tc.want)
		}
	}
}

type expirySink struct {
	*leasetest.Sink
	until int64
}

func (s *expirySink) ExpiredUntil(expiry int64) { s.until = max(s.until, expiry) }
