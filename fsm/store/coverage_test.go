package store

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/leaseevent"
	"github.com/leasehold/leasehold/internal/proof"
)

// eventReader reads the events of a store. Its times are in seconds since it was made.
type eventReader struct {
	t    *testing.T
	s    *store4
	log  *leaseevent.Log
	at   leaseevent.Position
	t0   binding.Time
	seen binding.Time // of the newest proof
}

func newEventReader(t *testing.T, s *store4) *eventReader {
	r := &eventReader{t: t, s: s, log: leaseevent.New(0), t0: s.now}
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
	r.s.restart(r.t)
	r.s.ReportEvents(r.log)
}

func (r *eventReader) wantSeen(when string, second binding.Time) {
	r.t.Helper()
	if r.seen != r.t0+second*1000 {
		r.t.Fatalf("%s: the leases are seen until %d ms, want %d s", when, r.seen-r.t0, second)
	}
}

// lookAlone lets some seconds pass, in each of which agents look at servers in the given state.
func (s *store4) lookAlone(seconds int, p proof.Partner, agents ...string) {
	for range seconds {
		s.now += 1000
		for _, a := range agents {
			s.looked("x", a, p)
		}
		s.settle()
	}
}

func newSingle(changes ...binding.Change) *store4 {
	s := newProving()
	s.SetLevel(pairLevel)
	s.state6("x", run("a", 1), changes...)
	s.looked("x", "a", proof.None)
	return s
}

func TestOnlyLeasesThatChangedInAGapAreUnseen(t *testing.T) {
	t0 := newProving().now
	s := newSingle(grant6(1, t0), grant6(2, t0), grant6(3, t0))
	r, a := newEventReader(t, s), run("a", 1)
	s.lookAlone(2, proof.None, "a")
	s.apply("x", a.Epoch, grant6(1, s.now))
	r.want("while the agent looks", "renew")
	s.lookAlone(10, proof.None)
	r.want("while it is away", "unseen source 2")
	s.apply("x", a.Epoch, grant6(1, t0+2000), grant6(2, t0+9000), s.endOf(grant6(3, t0), binding.Released))
	s.looked("x", "a", proof.None)
	r.want("after its return", "unseen renewed 2 9", "renew 2", "end released 2", "unseen source 2 12")
	r.wantSeen("after its return", 12)
	s.apply("x", a.Epoch, grant6(3, t0+6000))
	r.want("when an old lease comes back", "begin", "unseen old 6 26")
}

func TestOneServerOfAPairShowsItsLeases(t *testing.T) {
	t0 := newProving().now
	s, a, _ := newPair(grant6(1, t0), grant6(2, t0), grant6(3, t0))
	r := newEventReader(t, s)
	s.lookAlone(8, proof.Apart, "a")
	s.apply("x", a.Epoch, grant6(1, s.now))
	r.want("without the partner", "unseen source 0", "renew")
	r.wantSeen("without the partner", 8)
	s.apply("x", a.Epoch, s.endOf(grant6(2, t0), binding.Deleted))
	r.want("after a deletion, which may be a release", "unseen deleted 8 20")
	s.lookAlone(15, proof.Apart, "a")
	r.want("when two leases wait for the partner", "unseen overdue 20", "unseen overdue 20")
	s.apply("x", a.Epoch, grant6(3, s.now))
	r.want("when one of them is renewed", "doubt settled 23", "renew")
}

// The server that is seen may be the one that is down, or may never have had the leases of the other.
func TestNoServerShowsTheLeasesOfAStranger(t *testing.T) {
	for name, state := range map[string]proof.Partner{"no pair": proof.None, "long apart": proof.Apart} {
		s := newSingle()
		s.state6("x", run("b", 2))
		if state == proof.Apart {
			s.lookAfter(0, "a", "b")
		}
		s.lookAlone(70, state, "a", "b")
		r := newEventReader(t, s)
		s.lookAlone(8, state, "a")
		r.want(name, "unseen source 0")
		r.wantSeen(name, 0)
	}
}

func TestEndAtAServerThatWasApartAndUnseenIsLate(t *testing.T) {
	t0 := newProving().now
	s, _, b := newPair(grant6(1, t0))
	r := newEventReader(t, s)
	s.lookAlone(8, proof.Apart, "a")
	s.apply("x", b.Epoch, grant6(1, t0+5000), s.endOf(grant6(1, t0+5000), binding.Released))
	r.want("b is back", "unseen source 0", "renew", "end released 0")
}

func TestReturnOfAPartnerTakesNoProofAway(t *testing.T) {
	t0 := newProving().now
	s, a, b := newPair(grant6(1, t0))
	r := newEventReader(t, s)
	s.lookAlone(5, proof.Apart, "a")
	s.apply("x", a.Epoch, grant6(2, s.now), s.endOf(grant6(1, t0), binding.Deleted))
	s.lookAlone(5, proof.Apart, "a")
	s.apply("x", b.Epoch, s.endOf(grant6(2, t0+5000), binding.Released), s.endOf(grant6(1, t0), binding.Deleted))
	r.want("b is back", "unseen source 0", "begin", "unseen deleted 5 20", "end released", "end deleted")
}

// The copy of a lease at the partner of an ISC dhcpd has no line.
func TestLineFromAServerThatWasUnseenIsLate(t *testing.T) {
	t0 := newProving().now
	onLine := func(info string, at binding.Time) binding.Change {
		return grant4(binding.Lease4{Address: netip.MustParseAddr(pairAddress), HardwareType: 1, HardwareAddress: []byte("client"), RelayAgentInfo: []byte(info)}, at)
	}
	s, a, b := newPair(onLine("\x01\x01a", t0))
	r := newEventReader(t, s)
	s.lookAfter(8000, "b")
	s.apply("x", b.Epoch, onLine("", s.now-1000))
	s.lookAfter(8000, "b")
	s.apply("x", a.Epoch, onLine("\x01\x01b", t0+8000))
	r.want("a is back", "unseen source 0", "renew", "unseen renewed 0 8", "move line 0")
}

func TestLastSourceIsRetiredWithAProof(t *testing.T) {
	s := newSingle()
	r := newEventReader(t, s)
	s.Forget(s.index+1, s.now, "x", Forget{Keep: true})
	s.lookAlone(2, proof.None)
	if got, _ := r.log.All.After(r.at); len(got) != 1 || got[0].Kind != leaseevent.Proof || got[0].Prefix.IsValid() {
		t.Errorf("got %+v, want one proof of a source that is gone", got)
	}
}

func TestLeasesOfAServerThatHasLostSomeAreSeen(t *testing.T) {
	t0 := newProving().now
	s := newSingle(grant6(1, t0))
	r := newEventReader(t, s)
	s.now += 5000
	s.state6("x", run("a", 2))
	s.lookAlone(4, proof.None, "a")
	r.want("after the loss", "doubt missing 0", "unseen source 0")
	r.wantSeen("after the loss", 9)
}

func TestPushedListHoldsUntilTheNext(t *testing.T) {
	s := newProving()
	s.SetLevel(pairLevel)
	s.state6("x", Statement{Epoch: 0xffff, Once: true, All: true}, grant6(1, s.now))
	r := newEventReader(t, s)
	s.lookAlone(9, proof.None)
	r.want("without an agent")
	r.wantSeen("without an agent", 9)
}

func TestLineThatBecomesKnownIsNoNewLine(t *testing.T) {
	s := newStore4(hasher{})
	s.SetLevel(pairLevel)
	r := newEventReader(t, s)
	for i, info := range []string{"", "\x01\x01a", "\x01\x01b"} {
		s.apply("x", 1, grant4(binding.Lease4{Address: netip.MustParseAddr(pairAddress), HardwareType: 1, HardwareAddress: []byte("client"),
			RelayAgentInfo: []byte(info)}, s.now+binding.Time(i)))
	}
	r.want("three reports", "begin", "move line-known", "move line")
}
