package kea

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/merge"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/feed/kea/internal/sender"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// hand is a Server whose inputs do not run: the test passes their messages to the sender.
type hand struct {
	*Server
	t     *testing.T
	now   time.Time
	sink  *clusterSink
	run   *sender.Run
	asker *pages.Asker
}

// newHand returns a hand with Kea's command API, and with a lease file if followed is true.
func newHand(t *testing.T, followed bool) *hand { return newHandOf(t, idleConfig(followed, true)) }

// idleConfig has inputs that must not be run.
func idleConfig(file, api bool) ServerConfig {
	config := ServerConfig{Push: idleListener{}}
	if file {
		config.Leases = "x"
	}
	if api {
		config.Control = new(Control)
		config.Control.Family.Set(scan.IPv6) // else the sender would ask it for the subnets of DHCPv4
	}
	return config
}

func newHandOf(t *testing.T, config ServerConfig) *hand {
	h := &hand{t: t, now: time.Unix(someCLTT, 0)}
	h.tick()
	config.now = func() time.Time { return h.now }
	var err error
	h.Server, err = NewServer(config)
	errtest.Must(t, err)
	h.sink, h.asker = newClusterSink(config.now), h.sender.Asker.(*pages.Asker)
	h.run = h.sender.NewRun(t.Context(), h.sink)
	return h
}

// nextQuestion returns the oldest question that waits for Kea.
func (h *hand) nextQuestion() (q pages.Lookup, ok bool) {
	if waiting := h.asker.Waiting(); len(waiting) > 0 {
		return waiting[0], true
	}
	return q, false
}

func (h *hand) tick() time.Time {
	h.now = h.now.Add(time.Millisecond)
	return h.now
}

func (h *hand) say(from merge.Role, m input.Message) {
	h.t.Helper()
	h.tick()
	errtest.Must(h.t, h.run.Handle(h.t.Context(), from, m))
}

func (h *hand) push(r ...record.Row) {
	h.t.Helper()
	h.pushes.Put(r, 0, h.tick(), 1)
	errtest.Must(h.t, h.run.SendPushes(h.t.Context()))
	h.run.ReleasePushes()
}

// holds checks which of the leases 1, 2, … the cluster has.
func (h *hand) holds(want ...int) {
	h.t.Helper()
	var got []int
	for p := range h.sink.leases {
		a := p.Addr().As16()
		got = append(got, int(a[15]))
	}
	slices.Sort(got)
	if diff := cmp.Diff(want, got); diff != "" {
		h.t.Errorf("leases (-want +got):\n%s", diff)
	}
}

const someCLTT = 1795424694

func leaseRow(client byte, cltt int64) record.Row {
	r := numbered(int(client), cltt)
	r.Prefix = netip.MustParsePrefix("2001:db8::1/128")
	return r
}

func numbered(i int, cltt int64) record.Row {
	prefix := netip.MustParsePrefix(fmt.Sprintf("2001:db8::%x/128", i))
	return record.Row{Prefix: prefix, Kind: binding.NA, DUID: []byte{0, 3, byte(i)}, IAID: 7, Valid: 7200, Preferred: 3600, Expire: cltt + 7200, Subnet: []byte("1")}
}

// TestWhatKeaListsNoMoreEnds: unless it was pushed since Kea was asked.
func TestWhatKeaListsNoMoreEnds(t *testing.T) {
	h := newHand(t, false)
	h.say(merge.Lister, &input.Begin{})
	h.say(merge.Lister, input.Snapshot{Rows: []record.Row{numbered(1, someCLTT), numbered(2, someCLTT), numbered(3, someCLTT)}, Asked: h.tick()})
	h.say(merge.Lister, input.End{})
	asked := h.tick()
	h.push(numbered(2, someCLTT+1))
	h.say(merge.Lister, input.Removed{Rows: []record.Row{{Prefix: numbered(1, 0).Prefix, Kind: binding.NA}, {Prefix: numbered(2, 0).Prefix, Kind: binding.NA}}, Asked: asked})
	h.holds(2, 3)
}

func TestStatementSweepsWhatItDidNotHave(t *testing.T) {
	h := newHand(t, false)
	h.push(numbered(1, someCLTT), numbered(2, someCLTT), numbered(3, someCLTT))
	h.now = h.now.Add(20 * time.Second)
	h.say(merge.Lister, &input.Begin{Links: []binding.Link{{Label: "subnet 1"}}, AllLinks: true})
	h.say(merge.Lister, input.Snapshot{Rows: []record.Row{numbered(2, someCLTT), numbered(4, someCLTT)}, Asked: h.tick()})
	h.push(numbered(5, someCLTT+20))
	h.say(merge.Lister, input.End{})
	h.holds(2, 4, 5)
	if !h.sink.links["subnet 1"] || h.sink.resyncs != 1 {
		t.Errorf("links %v, %d resyncs", h.sink.links, h.sink.resyncs)
	}
}

// TestWhatWasJustPushedIsNotSwept: a Kea may get it from its HA partner later than we do. It is asked for.
func TestWhatWasJustPushedIsNotSwept(t *testing.T) {
	h := newHand(t, false)
	h.push(numbered(1, someCLTT))
	h.say(merge.Lister, &input.Begin{})
	h.say(merge.Lister, input.Snapshot{Rows: []record.Row{numbered(2, someCLTT)}, Asked: h.tick()})
	h.say(merge.Lister, input.End{})
	h.holds(1, 2)
	q, ok := h.nextQuestion()
	if !ok || q.Prefix != numbered(1, 0).Prefix || q.Due.Sub(h.now) != pages.LagAsk {
		t.Errorf("asked for: %+v, %v", q, ok)
	}
	errtest.Must(t, h.run.Handle(t.Context(), merge.Nobody, input.Answer{Question: q.Question, Asked: h.tick()}))
	h.holds(2)
}

// TestLeftOutLeaseIsNotSwept: what a page says of it is older than what was pushed.
func TestLeftOutLeaseIsNotSwept(t *testing.T) {
	h := newHand(t, false)
	h.push(numbered(1, someCLTT))
	h.say(merge.Lister, &input.Begin{})
	h.say(merge.Lister, input.Snapshot{Rows: []record.Row{numbered(1, someCLTT-50)}, Asked: h.tick()})
	h.say(merge.Lister, input.End{})
	h.holds(1)
	if l := h.sink.leases[numbered(1, 0).Prefix]; l.GetStamp() != someCLTT {
		t.Errorf("%v", l)
	}
}

func TestPartialStatementSweepsNothing(t *testing.T) {
	h := newHand(t, false)
	h.push(numbered(1, someCLTT))
	h.now = h.now.Add(time.Hour)
	h.say(merge.Lister, &input.Begin{Partial: true})
	h.say(merge.Lister, input.Snapshot{Rows: []record.Row{numbered(2, someCLTT+3600)}, Asked: h.tick()})
	h.holds(1, 2)
	if h.sink.marked != nil || h.sink.resyncs != 0 {
		t.Error("a resync was begun")
	}
}

// TestEndOfAStatementThatBeganAgainSweepsNothing of what the second part has.
func TestEndOfAStatementThatBeganAgainSweepsNothing(t *testing.T) {
	h := newHand(t, false)
	h.say(merge.Lister, &input.Begin{})
	h.say(merge.Lister, input.Snapshot{Rows: []record.Row{numbered(1, someCLTT)}, Asked: h.tick()})
	h.now = h.now.Add(time.Hour)
	h.say(merge.Lister, &input.Begin{})
	h.say(merge.Lister, input.Snapshot{Rows: []record.Row{numbered(2, someCLTT)}, Asked: h.tick()})
	h.holds(1, 2)
	h.say(merge.Lister, input.End{})
	h.holds(2)
}

// TestFileSweepsNothingWhereKeaCanBeAsked: the file lacks a lease that Kea has. Kea is asked after each statement of the file; what it
// does not list is gone.
func TestFileSweepsNothingWhereKeaCanBeAsked(t *testing.T) {
	h := newHand(t, true)
	h.say(merge.Lister, &input.Begin{})
	h.say(merge.Lister, input.Snapshot{Rows: []record.Row{numbered(1, someCLTT), numbered(2, someCLTT)}, Asked: h.tick()})
	h.say(merge.Lister, input.End{})
	h.now = h.now.Add(time.Hour)
	for range 2 {
		h.say(merge.Journal, &input.Begin{})
		h.say(merge.Journal, input.Snapshot{Rows: []record.Row{numbered(1, someCLTT), numbered(3, someCLTT)}, Asked: h.tick()})
		h.say(merge.Journal, input.End{})
		h.holds(1, 2, 3)
		if len(h.run.Lister.Requests) != 1 || h.sink.resyncs != 1 {
			t.Fatalf("Kea is asked %d times after the file's statement; %d resyncs", len(h.run.Lister.Requests), h.sink.resyncs)
		}
		<-h.run.Lister.Requests
	}
	h.say(merge.Lister, &input.Begin{})
	h.say(merge.Lister, input.Snapshot{Rows: []record.Row{numbered(1, someCLTT)}, Asked: h.tick()})
	h.say(merge.Journal, input.Changes{Rows: []record.Row{numbered(4, h.now.Unix())}})
	h.say(merge.Lister, input.End{})
	h.holds(1, 4)
}

func TestDoubtOfTheFileHasKeaAsked(t *testing.T) {
	h := newHand(t, true)
	h.say(merge.Journal, input.Gap{Reason: "a torn line"})
	if len(h.run.Lister.Requests) != 1 || len(h.run.Journal.Requests) != 0 {
		t.Errorf("rung: pages %d, file %d", len(h.run.Lister.Requests), len(h.run.Journal.Requests))
	}
}

// TestLinesOfABackup: somebody copies it into the lease file while Kea's list is under way. The lines are told in a statement of their own, and so
// the cluster compares how old they are.
func TestLinesOfABackup(t *testing.T) {
	h := newHand(t, true)
	h.say(merge.Lister, &input.Begin{Memory: 1})
	h.say(merge.Lister, input.Snapshot{Rows: []record.Row{numbered(1, someCLTT)}, Asked: h.tick()})
	h.say(merge.Journal, input.Gap{Reason: "the file was truncated", Rewritten: true})
	if h.sink.marked == nil || len(h.sink.marked) != 0 {
		t.Errorf("the lines belong to Kea's list, which has %v", h.sink.marked)
	}
	h.say(merge.Lister, input.End{})
	if h.sink.resyncs != 0 || len(h.run.Lister.Requests) != 1 {
		t.Errorf("%d statements ended, %d others are asked for", h.sink.resyncs, len(h.run.Lister.Requests))
	}
}

// TestLongStatementForgetsNothing: Kea has got a lease from its HA partner behind the cursor, and the statement takes hours.
func TestLongStatementForgetsNothing(t *testing.T) {
	h := newHand(t, false)
	h.push(numbered(1, someCLTT))
	h.say(merge.Lister, &input.Begin{})
	for range 100 {
		h.now = h.now.Add(time.Minute)
		h.say(merge.Lister, input.Snapshot{Rows: []record.Row{numbered(2, someCLTT)}, Asked: h.tick()})
	}
	h.say(merge.Lister, input.End{})
	h.holds(1, 2)
	h.now = h.now.Add(time.Minute)
	h.push(numbered(3, h.now.Unix()))
	if n := len(slices.Collect(h.sender.Merge.LeasesSince(time.Time{}))); n != 1 {
		t.Errorf("%d addresses are remembered", n)
	}
}

// TestKeaLostItsNewestLeases: Kea has begun again without a lease that came a moment before. It is not asked about that lease, because its answer
// would look like an end. It is asked about one that it has had since.
func TestKeaLostItsNewestLeases(t *testing.T) {
	h := newHand(t, true)
	h.say(merge.Lister, &input.Begin{Memory: 1})
	h.say(merge.Lister, input.End{})
	h.push(numbered(1, someCLTT))
	begun := h.tick()
	h.push(numbered(2, someCLTT))
	for range 2 {
		h.say(merge.Journal, &input.Begin{Memory: 3, Since: h.now})
		h.say(merge.Journal, input.End{})
		h.say(merge.Lister, &input.Begin{Memory: 2, Loaded: begun})
		h.say(merge.Lister, input.End{})
	}
	if asked := h.asker.Waiting(); len(asked) != 1 || asked[0].Prefix != numbered(2, someCLTT).Prefix {
		t.Errorf("Kea is asked about %v", asked)
	}
}

// TestKeaWithAnOldLeaseFile: somebody has given Kea a backup, in which a lease is as it was before its client renewed. The renewal is not repeated as
// if Kea had it: when Kea later drops the old lease, the client still has his.
func TestKeaWithAnOldLeaseFile(t *testing.T) {
	for _, followed := range []bool{false, true} { // the file alone, and pages alone
		h := newHandOf(t, idleConfig(followed, !followed))
		way := merge.Lister
		if followed {
			way = merge.Journal
		}
		h.say(way, &input.Begin{Memory: 1})
		h.say(way, input.End{})
		h.push(numbered(1, someCLTT))
		begun := h.tick()
		h.say(way, &input.Begin{Memory: 2, Since: begun, Loaded: begun})
		h.say(way, input.Snapshot{Rows: []record.Row{numbered(1, someCLTT-50), numbered(2, someCLTT-50)}, Asked: h.tick()})
		if h.sink.marked[numbered(1, 0).Prefix] || !h.sink.marked[numbered(2, 0).Prefix] {
			t.Errorf("followed %v: the new Kea's list has %v", followed, h.sink.marked)
		}
	}
}

// TestPageOlderThanWhatIsRememberedIsReadAgain because nobody knows what was pushed after it.
func TestPageOlderThanWhatIsRememberedIsReadAgain(t *testing.T) {
	slowtest.Skip(t)
	h := newHand(t, false)
	h.say(merge.Lister, &input.Begin{})
	asked := h.tick()
	h.push(numbered(1, someCLTT))
	many := make([]record.Row, merge.MaxRecent)
	for i := range many {
		many[i] = leaseRow('b', someCLTT)
		many[i].Prefix = netip.MustParsePrefix(fmt.Sprintf("2001:db8:1::%x:%x/128", i>>8, i&255))
	}
	h.push(many...)
	h.push(many[0])
	h.say(merge.Lister, input.Snapshot{Rows: []record.Row{numbered(1, someCLTT-1)}, Asked: asked})
	h.say(merge.Lister, input.End{})
	if len(h.run.Lister.Requests) != 1 {
		t.Error("no other statement is asked for")
	}
}

// TestWhatHasRunOut: nothing is told of it, also if Kea writes that it has expired, because the cluster knows better when that is.
func TestWhatHasRunOut(t *testing.T) {
	h := newHand(t, true)
	old := numbered(1, someCLTT-7300)
	h.say(merge.Lister, &input.Begin{})
	h.say(merge.Lister, input.Snapshot{Rows: []record.Row{old, numbered(2, someCLTT)}, Asked: h.tick()})
	h.say(merge.Lister, input.End{})
	h.holds(2)
	reclaimed := old
	reclaimed.State = record.StateReclaimed
	h.say(merge.Journal, input.Changes{Rows: []record.Row{old, reclaimed}})
	h.holds(2)
	if len(h.sink.ends) != 0 {
		t.Errorf("%v", h.sink.ends)
	}
}

// TestKeasClockPutForward: leases seem to have run out then, so the sink must know it, also when the clock is right again. A clock that was always ahead
// was not set.
func TestKeasClockPutForward(t *testing.T) {
	h := newHand(t, false)
	setSkew := func(skew time.Duration, known bool) {
		if h.kea.Clock.Pushed = (keastate.SkewEstimate{}); known {
			h.kea.Clock.Pushed.Note(h.now.Add(skew).Unix(), h.now)
			h.kea.Clock.Pushed.Note(h.now.Add(skew).Unix(), h.now) // a second push confirms it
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
		h.say(merge.Lister, &input.Begin{Memory: 7})
		begun := h.sink.forward
		setSkew(tc.after, tc.known)
		h.say(merge.Lister, input.End{})
		if begun != tc.wantBegun || h.sink.forward != tc.wantDone {
			t.Errorf("statement %d: told %d times, then %d", i, begun, h.sink.forward)
		}
	}
}

// TestReclaimedAfterRelease: Kea reclaims a released lease, too, and lists it without a lifetime. In the lease file such a line also comes when Kea
// forgets an expired lease.
func TestReclaimedAfterRelease(t *testing.T) {
	for _, events := range []bool{true, false} {
		h := newHand(t, true)
		lease := numbered(1, someCLTT)
		h.say(merge.Journal, input.Changes{Rows: []record.Row{lease}})
		lease.State, lease.Valid = record.StateReclaimed, 0
		if events {
			h.say(merge.Journal, input.Changes{Rows: []record.Row{lease}})
			h.holds(1)
			continue
		}
		h.say(merge.Lister, &input.Begin{})
		h.say(merge.Lister, input.Snapshot{Rows: []record.Row{lease}, Asked: h.tick()})
		h.holds()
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
	r := start(t, ServerConfig{Leases: path})
	if err := r.sink.has(r.ctx, func() bool { return r.sink.resyncs == 1 && len(r.sink.leases) == 2 }); err != nil {
		t.Fatalf("%v: %v", err, r.server.Condition())
	}
	for i := 2; i < 20; i++ {
		write(line(i, 7200))
		if reply := r.post(bulk([]map[string]any{someLease(i, map[string]any{"expire": now.Unix() + 7200})}, nil)); reply.result != 0 {
			t.Fatal(reply)
		}
	}
	write(line(3, 0) + line(4, 0) + line(20, 7200)) // an operator's delete is not pushed
	last := netip.MustParsePrefix("2001:db8::15/128")
	if err := r.sink.has(r.ctx, func() bool { return r.sink.leases[last] != nil && len(r.sink.leases) == 19 }); err != nil {
		t.Fatalf("%v: %d leases", err, len(r.sink.leases))
	}
	if c := r.server.Condition(); c.Trouble != "" || c.Refused != 0 {
		t.Errorf("%+v", c)
	}
}

func TestConfigurationsThatCannotWork(t *testing.T) {
	for name, c := range map[string]ServerConfig{"nothing": {}, "a file of Kea's configuration alone": {KeaConfig: "x"}, "a password without a user": {Leases: "x", PushPassword: "y"},
		"answers without anything to fall back on": {Push: &net.TCPListener{}, PushEarly: true}} {
		if _, err := NewServer(c); err == nil {
			t.Errorf("%s is taken", name)
		}
	}
}
