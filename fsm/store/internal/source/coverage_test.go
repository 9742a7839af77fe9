package source_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/leaseevent"
	"github.com/leasehold/leasehold/internal/proof"
)

// eventReader reads the events of a store. Its times are in seconds since it was made.
type eventReader struct {
	t    *testing.T
	s    *storetest.Driver
	log  *leaseevent.Log
	at   leaseevent.Position
	t0   binding.Time
	seen binding.Time // of the newest proof
}

func newEventReader(t *testing.T, s *storetest.Driver) *eventReader {
	r := &eventReader{t: t, s: s, log: leaseevent.New(0), t0: s.Now}
	s.ReportEvents(r.log)
	return r
}

// want compares the new events that are no proofs. It then restores the store from a snapshot, which must not change the next events.
func (r *eventReader) want(when string, want ...string) {
	r.t.Helper()
	names := map[leaseevent.Kind]string{leaseevent.Begin: "begin", leaseevent.Move: "move", leaseevent.Renew: "renew", leaseevent.End: "end",
		leaseevent.Doubt: "doubt", leaseevent.Unseen: "unseen"}
	var got []string
	events, _ := r.log.All.After(r.at)
	for _, e := range events {
		if r.at = e.Position; e.Kind == leaseevent.Proof {
			r.seen = e.Seen
			continue
		}
		words := []string{names[e.Kind], "source"}
		if e.Prefix.IsValid() {
			words = []string{names[e.Kind], e.Reason}
		}
		for _, t := range []binding.Time{e.Seen, e.Until} {
			if t != 0 {
				words = append(words, fmt.Sprint(int64(t-r.t0)/1000))
			}
		}
		got = append(got, strings.Join(strings.Fields(strings.Join(words, " ")), " "))
	}
	if !slices.Equal(got, want) {
		r.t.Fatalf("%s: got %q, want %q", when, got, want)
	}
	r.s.Restart(r.t)
	r.s.ReportEvents(r.log)
}

func (r *eventReader) wantSeen(when string, second binding.Time) {
	r.t.Helper()
	if r.seen != r.t0+second*1000 {
		r.t.Fatalf("%s: the leases are seen until %d ms, want %d s", when, r.seen-r.t0, second)
	}
}

func newSingle(changes ...binding.Change) *storetest.Driver {
	s := storetest.NewDriver()
	s.State6("x", storetest.Run("a", 1), changes...)
	s.Looked("x", "a", proof.None)
	return s
}

func TestOnlyLeasesThatChangedInAGapAreUnseen(t *testing.T) {
	t0 := storetest.NewDriver().Now
	s := newSingle(storetest.Grant6(1, t0), storetest.Grant6(2, t0), storetest.Grant6(3, t0))
	r, a := newEventReader(t, s), storetest.Run("a", 1)
	s.LookAlone(2, proof.None, "a")
	s.Send("x", a.Epoch, storetest.Grant6(1, s.Now))
	r.want("while the agent looks", "renew")
	s.LookAlone(10, proof.None)
	r.want("while it is away", "unseen source 2")
	s.Send("x", a.Epoch, storetest.Grant6(1, t0+2000), storetest.Grant6(2, t0+9000), s.EndOf(storetest.Grant6(3, t0), binding.Released))
	s.Looked("x", "a", proof.None)
	r.want("after its return", "unseen renewed 2 9", "renew 2", "end released 2", "unseen source 2 12")
	r.wantSeen("after its return", 12)
	s.Send("x", a.Epoch, storetest.Grant6(3, t0+6000))
	r.want("when an old lease comes back", "begin", "unseen old 6 26")
}

func TestOneServerOfAPairShowsItsLeases(t *testing.T) {
	t0 := storetest.NewDriver().Now
	s, a, _ := storetest.NewPair(storetest.Grant6(1, t0), storetest.Grant6(2, t0), storetest.Grant6(3, t0))
	r := newEventReader(t, s)
	s.LookAlone(8, proof.Apart, "a")
	s.Send("x", a.Epoch, storetest.Grant6(1, s.Now))
	r.want("without the partner", "unseen source 0", "renew")
	r.wantSeen("without the partner", 8)
	s.Send("x", a.Epoch, s.EndOf(storetest.Grant6(2, t0), binding.Deleted))
	r.want("after a deletion, which may be a release", "unseen deleted 8 20")
	s.LookAlone(15, proof.Apart, "a")
	r.want("when two leases wait for the partner", "unseen overdue 20", "unseen overdue 20")
	s.Send("x", a.Epoch, storetest.Grant6(3, s.Now))
	r.want("when one of them is renewed", "doubt settled 23", "renew")
}

// The server that is seen may be the one that is down, or may never have had the leases of the other.
func TestNoServerShowsTheLeasesOfAStranger(t *testing.T) {
	for name, state := range map[string]proof.Partner{"no pair": proof.None, "long apart": proof.Apart} {
		s := newSingle()
		s.State6("x", storetest.Run("b", 2))
		if state == proof.Apart {
			s.LookAfter(0, "a", "b")
		}
		s.LookAlone(70, state, "a", "b")
		r := newEventReader(t, s)
		s.LookAlone(8, state, "a")
		r.want(name, "unseen source 0")
		r.wantSeen(name, 0)
	}
}

func TestEndAtAServerThatWasApartAndUnseenIsLate(t *testing.T) {
	t0 := storetest.NewDriver().Now
	s, _, b := storetest.NewPair(storetest.Grant6(1, t0))
	r := newEventReader(t, s)
	s.LookAlone(8, proof.Apart, "a")
	s.Send("x", b.Epoch, storetest.Grant6(1, t0+5000), s.EndOf(storetest.Grant6(1, t0+5000), binding.Released))
	r.want("b is back", "unseen source 0", "renew", "end released 0")
}

func TestReturnOfAPartnerTakesNoProofAway(t *testing.T) {
	t0 := storetest.NewDriver().Now
	s, a, b := storetest.NewPair(storetest.Grant6(1, t0))
	r := newEventReader(t, s)
	s.LookAlone(5, proof.Apart, "a")
	s.Send("x", a.Epoch, storetest.Grant6(2, s.Now), s.EndOf(storetest.Grant6(1, t0), binding.Deleted))
	s.LookAlone(5, proof.Apart, "a")
	s.Send("x", b.Epoch, s.EndOf(storetest.Grant6(2, t0+5000), binding.Released), s.EndOf(storetest.Grant6(1, t0), binding.Deleted))
	r.want("b is back", "unseen source 0", "begin", "unseen deleted 5 20", "end released", "end deleted")
}

// Kea's synchronization deletes nothing, so a partner returns with a lease that the client has renewed and released meanwhile.
func TestOlderCopyOfAPartnerSettlesNoDeletion(t *testing.T) {
	t0 := storetest.NewDriver().Now
	s, a, b := storetest.NewPair(storetest.Grant6(1, t0))
	r := newEventReader(t, s)
	s.LookAlone(5, proof.Apart, "a")
	renewal := storetest.Grant6(1, s.Now)
	s.Send("x", a.Epoch, renewal, s.EndOf(renewal, binding.Deleted))
	r.want("after the release", "unseen source 0", "renew", "unseen deleted 5 25")
	s.Send("x", b.Epoch, storetest.Grant6(1, t0))
	r.want("b is back")
}

// The copy of a lease at the partner of an ISC dhcpd has no line.
func TestLineFromAServerThatWasUnseenIsLate(t *testing.T) {
	t0 := storetest.NewDriver().Now
	onLine := func(info string, at binding.Time) binding.Change {
		return storetest.Grant4(binding.Lease4{Address: netip.MustParseAddr(storetest.PairAddress), HardwareType: 1, HardwareAddress: []byte("client"), RelayAgentInfo: []byte(info)}, at)
	}
	s, a, b := storetest.NewPair(onLine("\x01\x01a", t0))
	r := newEventReader(t, s)
	s.LookAfter(8000, "b")
	s.Send("x", b.Epoch, onLine("", s.Now-1000))
	s.LookAfter(8000, "b")
	s.Send("x", a.Epoch, onLine("\x01\x01b", t0+8000))
	r.want("a is back", "unseen source 0", "renew", "unseen renewed 0 8", "move line 0")
}

func TestLastSourceIsRetiredWithAProof(t *testing.T) {
	s := newSingle()
	r := newEventReader(t, s)
	s.Forget(storetest.Context(s.Store).Index+1, s.Now, "x", store.Forget{Keep: true})
	s.LookAlone(2, proof.None)
	if got, _ := r.log.All.After(r.at); len(got) != 1 || got[0].Kind != leaseevent.Proof || got[0].Prefix.IsValid() {
		t.Errorf("got %+v, want one proof of a source that is gone", got)
	}
}

func TestLeasesOfAServerThatHasLostSomeAreSeen(t *testing.T) {
	t0 := storetest.NewDriver().Now
	s := newSingle(storetest.Grant6(1, t0))
	r := newEventReader(t, s)
	s.Now += 5000
	s.State6("x", storetest.Run("a", 2))
	s.LookAlone(4, proof.None, "a")
	r.want("after the loss", "doubt missing 0", "unseen source 0")
	r.wantSeen("after the loss", 9)
}

func TestPushedListHoldsUntilTheNext(t *testing.T) {
	s := storetest.NewDriver()
	s.State6("x", store.Statement{Epoch: 0xffff, Once: true, All: true}, storetest.Grant6(1, s.Now))
	r := newEventReader(t, s)
	s.LookAlone(9, proof.None)
	r.want("without an agent")
	r.wantSeen("without an agent", 9)
}

func TestLineThatBecomesKnownIsNoNewLine(t *testing.T) {
	s := storetest.NewDriver()
	r := newEventReader(t, s)
	for i, info := range []string{"", "\x01\x01a", "\x01\x01b"} {
		s.Send("x", 1, storetest.Grant4(binding.Lease4{Address: netip.MustParseAddr(storetest.PairAddress), HardwareType: 1, HardwareAddress: []byte("client"),
			RelayAgentInfo: []byte(info)}, s.Now+binding.Time(i)))
	}
	r.want("three reports", "begin", "move line-known", "move line")
}

func TestOnlyANewAgentOrNewDataInterrupts(t *testing.T) {
	for st, want := range map[store.Statement]bool{storetest.Run("a", 1): false, storetest.Run("a", 2): true, {Agent: "a", Epoch: storetest.Run("a", 1).Epoch, Memory: 99}: true} {
		s, log := storetest.NewDriver(), leaseevent.New(0)
		s.State6("x", storetest.Run("a", 1))
		s.Looked("x", "a", proof.None)
		s.ReportEvents(log)
		s.State6("x", st)
		if got := storetest.EventsAfter(log, leaseevent.Position{}); (len(got) == 1 && got[0].Reason == leaseevent.Interrupted && got[0].Time == 0) != want {
			t.Errorf("resync %+v: got %+v; want an interruption: %v", st, got, want)
		}
	}
}

func TestOneAgentOfADatabaseWitnessesForTheOther(t *testing.T) {
	for name, tc := range map[string]struct {
		database  uint64
		polls     bool
		witnessed bool
	}{"the same database": {7, false, true}, "another database": {8, false, false}, "only lists": {7, true, false}} {
		s, _, _ := storetest.NewPair(storetest.Grant6(1, storetest.NewDriver().Now))
		s.Complete(storetest.Context(s.Store).Index+1, s.Now, []proof.Record{{Source: 1, Agent: "a", Complete: s.Now, Partner: proof.Shared, Database: 7}})
		s.Now += 5000
		s.Complete(storetest.Context(s.Store).Index+1, s.Now, []proof.Record{{Source: 1, Agent: "b", Complete: s.Now, Partner: proof.Shared, Database: tc.database, Polls: tc.polls}})
		if at, _ := storetest.Sources(s.Store).ByName["x"].Witnessed(s.Now); (at == s.Now) != tc.witnessed {
			t.Errorf("%s: witnessed until %d, and it is %d", name, at, s.Now)
		}
	}
}

func TestReturnOfASecondAgentOfADatabaseIsNoInterruption(t *testing.T) {
	for memory, want := range map[uint64]bool{2: false, 9: true} {
		s, _, _ := storetest.NewPair(storetest.Grant6(1, storetest.NewDriver().Now))
		s.Complete(storetest.Context(s.Store).Index+1, s.Now, []proof.Record{{Source: 1, Agent: "b", Complete: s.Now, Partner: proof.Shared, Database: 7}})
		log, again := leaseevent.New(0), storetest.Run("a", 3)
		s.ReportEvents(log)
		again.Memory = memory
		s.BeginStatement(storetest.Context(s.Store).Index+1, s.Now, "x", again)
		s.Looked("x", "b", proof.Shared)
		got, _ := log.All.After(leaseevent.Position{})
		if slices.ContainsFunc(got, func(e leaseevent.Event) bool { return e.Reason == leaseevent.Interrupted }) != want {
			t.Errorf("agent b has the memory 2, and a returns with %d: %+v", memory, got)
		}
	}
}
