package source_test

import (
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/proof"
)

func newWatching() *storetest.Driver {
	s := storetest.NewDriver()
	s.SetLevel(level.Max)
	return s
}

func record(s *storetest.Driver, r proof.Record) {
	r.Source = 1
	s.Complete(storetest.Context(s.Store).Index+1, s.Now, []proof.Record{r})
}

func TestAWatchLastsFiveSeconds(t *testing.T) {
	s := newWatching()
	s.State6("x", storetest.Run("a", 1), storetest.Grant6(1, s.Now))
	s.State6("x", storetest.Run("b", 2), storetest.Grant6(1, s.Now))
	for _, step := range []struct {
		what    string
		after   binding.Time
		watch   proof.Watch
		watched bool
	}{
		{"soon after the resync", 4999, proof.NoWatch, true},
		{"an agent that starts in time", 0, proof.Starting, true},
		{"it is still starting", 4999, proof.Starting, true},
		{"nobody is heard", 5000, proof.NoWatch, false},
		{"an agent that starts too late", 0, proof.Starting, false},
		{"one of two agents watches", 0, proof.Watching, true},
	} {
		s.Now += step.after
		record(s, proof.Record{Agent: "b", Watch: step.watch})
		s.Restart(t)
		v := s.View()
		if source := v.Unwatched(nil, s.Now); v.IsWatched(s.Now) != step.watched || (source == "x") == step.watched {
			t.Errorf("%s: unwatched %q", step.what, source)
		}
		v.Release()
	}
}

func TestASourceIsUnwatchedOnlyOnItsOwnLinks(t *testing.T) {
	define := func(prefix string) binding.Change {
		return binding.Change{Event: binding.DefineLink, Link: &binding.Link{Label: "1", Prefixes: []netip.Prefix{netip.MustParsePrefix(prefix)}}}
	}
	s := newWatching()
	s.State6("x", storetest.Run("a", 1), define("2001:db8:1::/64"))
	s.Send("xy", 0, define("2001:db8:2::/64"))
	want := func(when string, sources map[string]string) {
		t.Helper()
		s.Now += 5000
		v := s.View()
		defer v.Release()
		for address, want := range sources {
			if got := v.Unwatched(v.SelectLinks([]binding.LinkID{}, netip.MustParseAddr(address)), s.Now); got != want {
				t.Errorf("%s: the link of %s lacks %q, want %q", when, address, got, want)
			}
		}
	}
	want("with links", map[string]string{"2001:db8:1::1": "x", "2001:db8:2::1": "", "2001:db8:3::1": ""})
	s.State6("z", storetest.Run("c", 3), storetest.Grant6(1, s.Now))
	want("without links", map[string]string{"2001:db8:2::1": "", "2001:db8:3::1": "z"})
}

func TestAnUnwrittenFileOutlivesItsAgent(t *testing.T) {
	first := storetest.Run("a", 1)
	for name, tc := range map[string]struct {
		isWrittenAgain bool
		run            uint64
		want           string
	}{"the agent restarts": {false, 2, "? ?"}, "it keeps running": {false, 1, "F u"}, "the file is written again": {true, 2, "F u"}} {
		s := newWatching()
		leases := []binding.Change{storetest.PairPool(), storetest.Host4("192.0.2.1", 2, s.Now)}
		s.State6("x", first, leases...)
		s.Looked("x", "a", proof.None)
		s.Now += 1000
		record(s, proof.Record{Agent: "a", Unwritten: first.Epoch})
		if s.Restart(t); tc.isWrittenAgain {
			s.Looked("x", "a", proof.None)
		}
		s.Now += 1000
		s.State6("x", storetest.Run("a", tc.run), leases...)
		if got := s.Judged(storetest.Looks{"x": {storetest.Fresh("a", proof.None)}}, storetest.PairAddress); got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}
