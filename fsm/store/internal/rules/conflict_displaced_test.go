package rules_test

import (
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/proof"
)

// A clock that is ahead dates a renewal after the next client's lease. When the pair heals, both servers keep the earlier client.
func TestDisplacedClientIsNotDenied(t *testing.T) {
	for _, then := range []string{"renews", "releases", "waits"} {
		s, a, b := storetest.NewPair(storetest.PairPool())
		s.SetLevel(level.Max)
		grant := func(client byte, ahead uint32) binding.Change {
			s.LookAfter(10_000, "a", "b")
			c := storetest.Host4(storetest.PairAddress, client, s.Now)
			c.Binding.Stamp = uint32(s.Now/1000) + ahead
			return c
		}
		want := func(when, answer string) {
			t.Helper()
			looks := storetest.Looks{"x": {storetest.Fresh("a", proof.Updated), storetest.Fresh("b", proof.Updated)}}
			if got := s.Judged(looks); got != answer {
				t.Errorf("%s: the answer for the next client is %q, want %q", when, got, answer)
			}
		}
		first := grant(2, 0)
		s.Send("x", a.Epoch, first, s.EndOf(first, binding.Released))
		next := grant(1, 0)
		s.Send("x", a.Epoch, next)
		renewal := grant(2, 30)
		s.Send("x", a.Epoch, renewal)
		s.State6("x", a, storetest.PairPool(), renewal)
		s.State6("x", b, storetest.PairPool(), renewal)
		s.Restart(t)
		want("both servers have the earlier client", " ?")
		switch then {
		case "renews":
			s.Now += 30_000
			next = grant(1, 0)
			s.Send("x", a.Epoch, next)
			want("it has its lease again, so nothing is in doubt", " u")
		case "releases":
			s.Send("x", a.Epoch, s.EndOf(next, binding.Released))
			want("it has released", " u")
		case "waits":
			s.Now = next.Binding.LastTransaction + binding.Time(next.Binding.Valid)*1000
			want("its lease has run out", " u")
		}
	}
}
