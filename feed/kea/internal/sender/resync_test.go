package sender_test

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/merge"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestWhatKeaListsNoMoreEnds: unless it was pushed since Kea was asked.
func TestWhatKeaListsNoMoreEnds(t *testing.T) {
	h := keatest.NewHand(t, false)
	h.Say(merge.Lister, &input.Begin{})
	h.Say(merge.Lister, input.Snapshot{Rows: []record.Row{keatest.Numbered(1, keatest.SomeCLTT), keatest.Numbered(2, keatest.SomeCLTT), keatest.Numbered(3, keatest.SomeCLTT)}, Asked: h.Tick()})
	h.Say(merge.Lister, input.End{})
	asked := h.Tick()
	h.Push(keatest.Numbered(2, keatest.SomeCLTT+1))
	h.Say(merge.Lister, input.Removed{Rows: []record.Row{{Prefix: keatest.Numbered(1, 0).Prefix, Kind: binding.NA}, {Prefix: keatest.Numbered(2, 0).Prefix, Kind: binding.NA}}, Asked: asked})
	h.Holds(2, 3)
}

func TestStatementSweepsWhatItDidNotHave(t *testing.T) {
	h := keatest.NewHand(t, false)
	h.Push(keatest.Numbered(1, keatest.SomeCLTT), keatest.Numbered(2, keatest.SomeCLTT), keatest.Numbered(3, keatest.SomeCLTT))
	h.Now = h.Now.Add(20 * time.Second)
	h.Say(merge.Lister, &input.Begin{Links: []binding.Link{{Label: "subnet 1"}}, AllLinks: true})
	h.Say(merge.Lister, input.Snapshot{Rows: []record.Row{keatest.Numbered(2, keatest.SomeCLTT), keatest.Numbered(4, keatest.SomeCLTT)}, Asked: h.Tick()})
	h.Push(keatest.Numbered(5, keatest.SomeCLTT+20))
	h.Say(merge.Lister, input.End{})
	h.Holds(2, 4, 5)
	if !h.Sink.Labels()["subnet 1"] || h.Sink.Seen().Resyncs != 1 {
		t.Errorf("links %v, %d resyncs", h.Sink.Labels(), h.Sink.Seen().Resyncs)
	}
}

// TestWhatWasJustPushedIsNotSwept: a Kea may get it from its HA partner later than we do. It is asked for.
func TestWhatWasJustPushedIsNotSwept(t *testing.T) {
	h := keatest.NewHand(t, false)
	h.Push(keatest.Numbered(1, keatest.SomeCLTT))
	h.Say(merge.Lister, &input.Begin{})
	h.Say(merge.Lister, input.Snapshot{Rows: []record.Row{keatest.Numbered(2, keatest.SomeCLTT)}, Asked: h.Tick()})
	h.Say(merge.Lister, input.End{})
	h.Holds(1, 2)
	q, ok := h.NextQuestion()
	if !ok || q.Prefix != keatest.Numbered(1, 0).Prefix || q.Due.Sub(h.Now) != pages.LagAsk {
		t.Errorf("asked for: %+v, %v", q, ok)
	}
	errtest.Must(t, h.Running.Handle(t.Context(), merge.Nobody, input.Answer{Question: q.Question, Asked: h.Tick()}))
	h.Holds(2)
}

// TestLeftOutLeaseIsNotSwept: what a page says of it is older than what was pushed.
func TestLeftOutLeaseIsNotSwept(t *testing.T) {
	h := keatest.NewHand(t, false)
	h.Push(keatest.Numbered(1, keatest.SomeCLTT))
	h.Say(merge.Lister, &input.Begin{})
	h.Say(merge.Lister, input.Snapshot{Rows: []record.Row{keatest.Numbered(1, keatest.SomeCLTT-50)}, Asked: h.Tick()})
	h.Say(merge.Lister, input.End{})
	h.Holds(1)
	if l := h.Sink.Seen().Leases[keatest.Numbered(1, 0).Prefix].Lease; l.GetStamp() != keatest.SomeCLTT {
		t.Errorf("%v", l)
	}
}

func TestPartialStatementSweepsNothing(t *testing.T) {
	h := keatest.NewHand(t, false)
	h.Push(keatest.Numbered(1, keatest.SomeCLTT))
	h.Now = h.Now.Add(time.Hour)
	h.Say(merge.Lister, &input.Begin{Partial: true})
	h.Say(merge.Lister, input.Snapshot{Rows: []record.Row{keatest.Numbered(2, keatest.SomeCLTT+3600)}, Asked: h.Tick()})
	h.Holds(1, 2)
	if h.Sink.Marked() != nil || h.Sink.Seen().Resyncs != 0 {
		t.Error("a resync was begun")
	}
}

// TestEndOfAStatementThatBeganAgainSweepsNothing of what the second part has.
func TestEndOfAStatementThatBeganAgainSweepsNothing(t *testing.T) {
	h := keatest.NewHand(t, false)
	h.Say(merge.Lister, &input.Begin{})
	h.Say(merge.Lister, input.Snapshot{Rows: []record.Row{keatest.Numbered(1, keatest.SomeCLTT)}, Asked: h.Tick()})
	h.Now = h.Now.Add(time.Hour)
	h.Say(merge.Lister, &input.Begin{})
	h.Say(merge.Lister, input.Snapshot{Rows: []record.Row{keatest.Numbered(2, keatest.SomeCLTT)}, Asked: h.Tick()})
	h.Holds(1, 2)
	h.Say(merge.Lister, input.End{})
	h.Holds(2)
}

// TestFileSweepsNothingWhereKeaCanBeAsked: the file lacks a lease that Kea has. Kea is asked after each statement of the file; what it
// does not list is gone.
func TestFileSweepsNothingWhereKeaCanBeAsked(t *testing.T) {
	h := keatest.NewHand(t, true)
	h.Say(merge.Lister, &input.Begin{Memory: 7})
	h.Say(merge.Lister, input.Snapshot{Rows: []record.Row{keatest.Numbered(1, keatest.SomeCLTT), keatest.Numbered(2, keatest.SomeCLTT)}, Asked: h.Tick()})
	h.Say(merge.Lister, input.End{})
	h.Now = h.Now.Add(time.Hour)
	for range 2 {
		h.Say(merge.Journal, &input.Begin{Followed: true})
		h.Say(merge.Journal, input.Snapshot{Rows: []record.Row{keatest.Numbered(1, keatest.SomeCLTT), keatest.Numbered(3, keatest.SomeCLTT)}, Asked: h.Tick()})
		h.Say(merge.Journal, input.End{})
		h.Holds(1, 2, 3)
		if len(h.Running.Lister.Requests) != 1 || h.Sink.Seen().Resyncs != 1 {
			t.Fatalf("Kea is asked %d times after the file's statement; %d resyncs", len(h.Running.Lister.Requests), h.Sink.Seen().Resyncs)
		}
		<-h.Running.Lister.Requests
	}
	h.Say(merge.Lister, &input.Begin{Memory: 7})
	h.Say(merge.Lister, input.Snapshot{Rows: []record.Row{keatest.Numbered(1, keatest.SomeCLTT)}, Asked: h.Tick()})
	h.Say(merge.Journal, input.Changes{Rows: []record.Row{keatest.Numbered(4, h.Now.Unix())}})
	h.Say(merge.Lister, input.End{})
	h.Holds(1, 4)
}

func TestDoubtOfTheFileHasKeaAsked(t *testing.T) {
	h := keatest.NewHand(t, true)
	h.Say(merge.Journal, input.Gap{Reason: "a torn line"})
	if len(h.Running.Lister.Requests) != 1 || len(h.Running.Journal.Requests) != 0 {
		t.Errorf("rung: pages %d, file %d", len(h.Running.Lister.Requests), len(h.Running.Journal.Requests))
	}
}

// TestLinesOfABackup: somebody copies it into the lease file while Kea's list is under way. The lines are told in a statement of their own, and so
// the cluster compares how old they are.
func TestLinesOfABackup(t *testing.T) {
	h := keatest.NewHand(t, true)
	h.Say(merge.Lister, &input.Begin{Memory: 1})
	h.Say(merge.Lister, input.Snapshot{Rows: []record.Row{keatest.Numbered(1, keatest.SomeCLTT)}, Asked: h.Tick()})
	h.Say(merge.Journal, input.Gap{Reason: "the file was truncated", Rewritten: true})
	if h.Sink.Marked() == nil || len(h.Sink.Marked()) != 0 {
		t.Errorf("the lines belong to Kea's list, which has %v", h.Sink.Marked())
	}
	h.Say(merge.Lister, input.End{})
	if h.Sink.Seen().Resyncs != 0 || len(h.Running.Lister.Requests) != 1 {
		t.Errorf("%d statements ended, %d others are asked for", h.Sink.Seen().Resyncs, len(h.Running.Lister.Requests))
	}
}

// TestLongStatementForgetsNothing: Kea has got a lease from its HA partner behind the cursor, and the statement takes hours.
func TestLongStatementForgetsNothing(t *testing.T) {
	h := keatest.NewHand(t, false)
	h.Push(keatest.Numbered(1, keatest.SomeCLTT))
	h.Say(merge.Lister, &input.Begin{})
	for range 100 {
		h.Now = h.Now.Add(time.Minute)
		h.Say(merge.Lister, input.Snapshot{Rows: []record.Row{keatest.Numbered(2, keatest.SomeCLTT)}, Asked: h.Tick()})
	}
	h.Say(merge.Lister, input.End{})
	h.Holds(1, 2)
	h.Now = h.Now.Add(time.Minute)
	h.Push(keatest.Numbered(3, h.Now.Unix()))
	if n := len(slices.Collect(keatest.Sender(h.Server).Merge.LeasesSince(time.Time{}))); n != 1 {
		t.Errorf("%d addresses are remembered", n)
	}
}

// TestKeaLostItsNewestLeases: Kea has begun again without a lease that came a moment before. It is not asked about that lease, because its answer
// would look like an end. It is asked about one that it has had since.
func TestKeaLostItsNewestLeases(t *testing.T) {
	h := keatest.NewHand(t, true)
	h.Say(merge.Lister, &input.Begin{Memory: 1})
	h.Say(merge.Lister, input.End{})
	h.Push(keatest.Numbered(1, keatest.SomeCLTT))
	begun := h.Tick()
	h.Push(keatest.Numbered(2, keatest.SomeCLTT))
	for range 2 {
		h.Say(merge.Journal, &input.Begin{Memory: 3, Since: h.Now})
		h.Say(merge.Journal, input.End{})
		h.Say(merge.Lister, &input.Begin{Memory: 2, Loaded: begun})
		h.Say(merge.Lister, input.End{})
	}
	if asked := h.Asker.Waiting(); len(asked) != 1 || asked[0].Prefix != keatest.Numbered(2, keatest.SomeCLTT).Prefix {
		t.Errorf("Kea is asked about %v", asked)
	}
}

// TestKeaWithAnOldLeaseFile: somebody has given Kea a backup, in which a lease is as it was before its client renewed. The renewal is not repeated as
// if Kea had it: when Kea later drops the old lease, the client still has his.
func TestKeaWithAnOldLeaseFile(t *testing.T) {
	for _, followed := range []bool{false, true} { // the file alone, and pages alone
		h := keatest.NewHandOf(t, keatest.IdleConfig(followed, !followed))
		way := merge.Lister
		if followed {
			way = merge.Journal
		}
		h.Say(way, &input.Begin{Memory: 1})
		h.Say(way, input.End{})
		h.Push(keatest.Numbered(1, keatest.SomeCLTT))
		begun := h.Tick()
		h.Say(way, &input.Begin{Memory: 2, Since: begun, Loaded: begun})
		h.Say(way, input.Snapshot{Rows: []record.Row{keatest.Numbered(1, keatest.SomeCLTT-50), keatest.Numbered(2, keatest.SomeCLTT-50)}, Asked: h.Tick()})
		if h.Sink.Marked()[keatest.Numbered(1, 0).Prefix] || !h.Sink.Marked()[keatest.Numbered(2, 0).Prefix] {
			t.Errorf("followed %v: the new Kea's list has %v", followed, h.Sink.Marked())
		}
	}
}

// TestPageOlderThanWhatIsRememberedIsReadAgain because nobody knows what was pushed after it.
func TestPageOlderThanWhatIsRememberedIsReadAgain(t *testing.T) {
	slowtest.Skip(t)
	h := keatest.NewHand(t, false)
	h.Say(merge.Lister, &input.Begin{})
	asked := h.Tick()
	h.Push(keatest.Numbered(1, keatest.SomeCLTT))
	many := make([]record.Row, merge.MaxRecent)
	for i := range many {
		many[i] = keatest.LeaseRow('b', keatest.SomeCLTT)
		many[i].Prefix = netip.MustParsePrefix(fmt.Sprintf("2001:db8:1::%x:%x/128", i>>8, i&255))
	}
	h.Push(many...)
	h.Push(many[0])
	h.Say(merge.Lister, input.Snapshot{Rows: []record.Row{keatest.Numbered(1, keatest.SomeCLTT-1)}, Asked: asked})
	h.Say(merge.Lister, input.End{})
	if len(h.Running.Lister.Requests) != 1 {
		t.Error("no other statement is asked for")
	}
}

// TestWhatHasRunOut: nothing is told of it, also if Kea writes that it has expired, because the cluster knows better when that is.
func TestWhatHasRunOut(t *testing.T) {
	h := keatest.NewHand(t, true)
	old := keatest.Numbered(1, keatest.SomeCLTT-7300)
	h.Say(merge.Lister, &input.Begin{})
	h.Say(merge.Lister, input.Snapshot{Rows: []record.Row{old, keatest.Numbered(2, keatest.SomeCLTT)}, Asked: h.Tick()})
	h.Say(merge.Lister, input.End{})
	h.Holds(2)
	reclaimed := old
	reclaimed.State = record.StateReclaimed
	h.Say(merge.Journal, input.Changes{Rows: []record.Row{old, reclaimed}})
	h.Holds(2)
	if len(h.Sink.Seen().Ends) != 0 {
		t.Errorf("%v", h.Sink.Seen().Ends)
	}
}

// TestKeasClockPutForward: leases seem to have run out then, so the sink must know it, also when the clock is right again. A clock that was always ahead
// was not set.
func TestKeasClockPutForward(t *testing.T) {
	h := keatest.NewHand(t, false)
	setSkew := func(skew time.Duration, known bool) {
		if keatest.State(h.Server).Clock.Pushed = (keastate.SkewEstimate{}); known {
			keatest.State(h.Server).Clock.Pushed.Note(h.Now.Add(skew).Unix(), h.Now)
			keatest.State(h.Server).Clock.Pushed.Note(h.Now.Add(skew).Unix(), h.Now) // a second push confirms it
		}
	}
	for i, tc := range []struct {
		known               bool
		before, after       time.Duration // Kea's clock is ahead by this when a statement begins, and when it ends
		wantBegun, wantDone int           // how often the sink was told by then
	}{
		{false, 0, 0, 0, 0},
		{true, time.Hour, time.Hour, 0, 0},
		{true, time.Hour, 3 * time.Hour, 0, 1},
		{true, 4 * time.Hour, 4 * time.Hour, 2, 2},
		{true, 0, 0, 3, 3},
	} {
		setSkew(tc.before, tc.known)
		h.Say(merge.Lister, &input.Begin{Memory: 7})
		begun := h.Sink.Forward
		setSkew(tc.after, tc.known)
		h.Say(merge.Lister, input.End{})
		if begun != tc.wantBegun || h.Sink.Forward != tc.wantDone {
			t.Errorf("statement %d: told %d times, then %d", i, begun, h.Sink.Forward)
		}
	}
}

// TestReclaimedAfterRelease: Kea reclaims a released lease, too, and lists it without a lifetime. In the lease file such a line also comes when Kea
// forgets an expired lease.
func TestReclaimedAfterRelease(t *testing.T) {
	for _, events := range []bool{true, false} {
		h := keatest.NewHand(t, true)
		lease := keatest.Numbered(1, keatest.SomeCLTT)
		h.Say(merge.Journal, input.Changes{Rows: []record.Row{lease}})
		lease.State, lease.Valid = record.StateReclaimed, 0
		if events {
			h.Say(merge.Journal, input.Changes{Rows: []record.Row{lease}})
			h.Holds(1)
			continue
		}
		h.Say(merge.Lister, &input.Begin{})
		h.Say(merge.Lister, input.Snapshot{Rows: []record.Row{lease}, Asked: h.Tick()})
		h.Holds()
	}
}

// TestFileAndPushesTogether follows a real file while leases are pushed: what Kea writes, it sends too.
func TestFileAndPushesTogether(t *testing.T) {
	path := filepath.Join(t.TempDir(), "kea-leases6.csv")
	const header = "address,duid,valid_lifetime,expire,subnet_id,pref_lifetime,lease_type,iaid,prefix_len,fqdn_fwd,fqdn_rev,hostname,hwaddr,state,user_context,hwtype,hwaddr_source\n"
	now := time.Now()
	line := func(i int, valid uint32) string {
		return fmt.Sprintf("2001:db8::%x,00:03:00:01:%02x:%02x,%d,%d,1,3600,0,%d,128,0,0,,,0,,,\n", i+1, i>>8&255, i&255, valid, now.Unix()+int64(valid), i)
	}
	write := func(text string) {
		f, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
		errtest.Must(t, err)
		if _, err := f.WriteString(text); err != nil {
			t.Fatal(err)
		}
		errtest.Must(t, f.Close())
	}
	write(header + line(0, 7200) + line(1, 7200))
	r := keatest.Start(t, kea.ServerConfig{Leases: path})
	if err := r.Sink.Has(r.Ctx, func() bool { return r.Sink.Seen().Resyncs == 1 && len(r.Sink.Seen().Leases) == 2 }); err != nil {
		t.Fatalf("%v: %v", err, r.Server.Condition())
	}
	for i := 2; i < 20; i++ {
		write(line(i, 7200))
		if reply := r.Post(keatest.Bulk([]map[string]any{keatest.SomeLease(i, map[string]any{"expire": now.Unix() + 7200})}, nil)); reply.Result != 0 {
			t.Fatal(reply)
		}
	}
	write(line(3, 0) + line(4, 0) + line(20, 7200)) // an operator's delete is not pushed
	last := netip.MustParsePrefix("2001:db8::15/128")
	if err := r.Sink.Has(r.Ctx, func() bool { return r.Sink.Seen().Leases[last].Lease != nil && len(r.Sink.Seen().Leases) == 19 }); err != nil {
		t.Fatalf("%v: %d leases", err, len(r.Sink.Seen().Leases))
	}
	if c := r.Server.Condition(); c.Trouble != "" || c.Refused != 0 {
		t.Errorf("%+v", c)
	}
}
