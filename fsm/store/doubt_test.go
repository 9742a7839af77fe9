package store

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
)

func (s *store4) state(source string, st Statement, changes ...binding.Change) {
	st.IPv4 = true
	s.BeginStatement(s.index+1, s.now, source, st)
	s.apply(source, st.Epoch, changes...)
	s.EndStatement(s.index+1, s.now, source, st.Epoch, 0)
	s.settle()
}

func (s *store4) vouch(numbers ...uint16) { s.Vouch(s.index+1, s.now, numbers) }

func TestVacancyFollowsTheSourcesOfAnAddress(t *testing.T) {
	s := newStore4(hasher{})
	// In the pool of x; in that of y; in both; in their subnet; in the subnet of x alone; elsewhere.
	addresses := []string{"192.0.2.10", "192.0.2.120", "192.0.2.99", "192.0.2.250", "198.51.100.1", "203.0.113.1"}
	expect := func(when, want, pools string) {
		t.Helper()
		v, got := s.View(), ""
		defer v.Release()
		for _, a := range addresses {
			got += string("?uF"[v.Vacancy(netip.MustParseAddr(a), s.now)])
		}
		var free []netip.Prefix
		for _, p := range v.AppendPools(nil, s.now) {
			free = append(free, p.Prefix)
		}
		if got != want || fmt.Sprint(free) != pools {
			t.Errorf("%s: %s and pools %v, want %s and %s (? in doubt, u unpooled, F free)", when, got, free, want, pools)
		}
	}
	const x, y, both = "[192.0.2.0/25]", "[192.0.2.96/27]", "[192.0.2.0/25]"
	expect("without a source", "??????", "[]")
	s.apply("x", 1, subnet4("a", "192.0.2.0/24", "192.0.2.0/25"))
	s.vouch(1)
	expect("before its first full statement", "??????", "[]")
	s.state("x", Statement{Epoch: 1}, subnet4("a", "192.0.2.0/24", "192.0.2.0/25"), subnet4("b", "198.51.100.0/24"))
	expect("before the leader vouches", "?????u", "[]")
	s.vouch(1)
	expect("x alone", "FFFuuu", x)
	s.state("y", Statement{Epoch: 2}, subnet4("a", "192.0.2.0/24", "192.0.2.96/27", "10.0.0.0/8"))
	s.vouch(1, 2)
	expect("both", "FFFuuu", both)
	s.vouch(2)
	expect("the agent of x is gone", "?FFu?u", y)
	s.now += binding.Time(VouchFor.Milliseconds())
	expect("the leader is silent", "?????u", "[]")
	s.state("x", Statement{Epoch: 3, Once: true})
	s.now += 86_400_000
	s.vouch()
	expect("a day after a command has stated x", "FFFuuu", x)
	s.apply("static", 4, grant4(binding.Lease4{Address: netip.MustParseAddr("203.0.113.9"), ClientID: []byte("a")}, s.now))
	expect("with a single lease that was pushed", "FFFuuu", x)
	s.state("z", Statement{Epoch: 5})
	s.vouch(4)
	s.vouch()
	expect("the agent of a source without subnets is gone", "FFF???", x)
	s.Forget(s.index+1, s.now, "z", Forget{})
	expect("that source is forgotten", "FFFuuu", x)
	s.BeginStatement(s.index+1, s.now, "x", Statement{Epoch: 6})
	expect("an agent begins to state x", "?????u", "[]")
}
