package fsm

import (
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/fsm/store"
)

// storyAt is a story at a level.
func storyAt(t testingT, level uint32) *story {
	s := &story{newLog(t), map[string]uint64{}, 0}
	s.add(AppendLevel(nil, level), nil)
	s.clock += 100_000
	return s
}

// TestExpiryIsNoWordOfTheClient has a client renew at b what it had from a, of which a's server knows nothing: there it runs out. Before
// level 5 that counted as news of its own time, and the client lost what it had.
func TestExpiryIsNoWordOfTheClient(t *testing.T) {
	lease, brief, over := upsert(1), upsert(1), release(1)
	brief.Binding.Valid, over.Reason = 20, binding.Expired
	for _, tc := range []struct {
		name   string
		say    func(*story)
		before bool // in force before level 5
	}{
		{"a tells that it has run out", func(s *story) { s.say("a", 40, brief); s.say("b", 50, lease); s.say("a", 60, over) }, false},
		{"the cluster found it run out, and b is late", func(s *story) { s.say("a", 40, brief); s.tick(100); s.say("b", 50, lease) }, false},
		{"a has told it, and b is late", func(s *story) { s.say("a", 40, brief); s.say("a", 60, over); s.say("b", 50, lease) }, false},
		{"b is first", func(s *story) { s.say("b", 50, lease); s.say("a", 40, brief); s.tick(100) }, true},
	} {
		for _, number := range []uint32{level.Sweeps, level.Expiries} {
			s := storyAt(t, number)
			tc.say(s)
			want := ""
			if tc.before || number == level.Expiries {
				want = "b 00010001 50"
			}
			if got := inForce(t, everywhere(t, s.logs)); got != want {
				t.Errorf("%s: %q in force at level %d, want %q", tc.name, got, number, want)
			}
		}
	}
}

// TestSweptAddressTakesItsPrefixesAlong sweeps a client that came unrelayed and has an address and a prefix, which is on the address's
// link. Without the address it belongs on another, where the sweep has been: before level 5 it went there, and stayed in force until its
// source's next statement.
func TestSweptAddressTakesItsPrefixesAlong(t *testing.T) {
	lease := upsert(1)
	lease.Binding.Chain, lease.Binding.LinkName = nil, nil
	prefix := lease
	prefix.Binding.Kind, prefix.Binding.Prefix = binding.PD, netip.MustParsePrefix("2001:db8:f:100::/56")
	for level, want := range map[uint32]int{level.Sweeps: 1, level.Expiries: 0} {
		s := storyAt(t, level)
		s.say("a", 50, lease)
		s.say("a", 50, prefix)
		s.sweep("a")
		f := everywhere(t, s.logs)
		if left := live(f); len(left) != want {
			t.Errorf("level %d: %v in force behind the sweep, want %d", level, left, want)
		}
	}
}

// TestForgottenSourceIsListedUntilItsLeasesEnd: `sources forget` waits until the source is gone. Only then may another source list the same leases.
func TestForgottenSourceIsListedUntilItsLeasesEnd(t *testing.T) {
	s := storyAt(t, StatementLevel)
	s.say("a", 50, upsert(1))
	s.add(AppendForget(nil, "a", store.Forget{}))
	f := everywhere(t, s.logs)
	if got := f.Sources(); len(got) != 1 || !got[0].Sweeping || got[0].Bindings != 1 {
		t.Errorf("%+v, want the source with its lease", got)
	}
	s.tick(100)
	f = everywhere(t, s.logs)
	if got := f.Sources(); len(got) != 0 || len(live(f)) != 0 {
		t.Errorf("%+v, and %v in force, want nothing", got, live(f))
	}
}

// TestLevelIsRaisedWithinResyncs: of two agents that state everything while the format level is raised, the one whose end would have counted is told to
// begin again, once. The other's was superseded before.
func TestLevelIsRaisedWithinResyncs(t *testing.T) {
	b, f := newLog(t), newFSM(t)
	apply(t, f, b.add(AppendLevel(nil, level.Expiries), nil))
	one, two, again := Session{Source: "pair", Epoch: 1, Sequence: 1}, Session{Source: "pair", Epoch: 2, Sequence: 1}, Session{Source: "pair", Epoch: 3, Sequence: 1}
	apply(t, f, b.begin(one, false))
	apply(t, f, b.begin(two, false))
	apply(t, f, b.add(AppendLevel(nil, StatementLevel), nil))
	apply(t, f, b.begin(again, false))
	for s, void := range map[*Session]bool{&one: false, &two: true, &again: false} {
		s.Sequence++
		if r := apply(t, f, b.end(*s)); r.Void != void || r.Superseded != (s != &again) {
			t.Errorf("end of session %d: %+v, want void: %v", s.Epoch, r, void)
		}
	}
}
