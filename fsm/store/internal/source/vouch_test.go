package source_test

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
)

func TestVacancyFollowsTheSourcesOfAnAddress(t *testing.T) {
	s := storetest.NewDriver()
	// In the pool of x; in that of y; in both; in their subnet; in the subnet of x alone; elsewhere.
	addresses := []string{"192.0.2.10", "192.0.2.120", "192.0.2.99", "192.0.2.250", "198.51.100.1", "203.0.113.1"}
	expect := func(when, want, pools string) {
		t.Helper()
		v, got := s.View(), ""
		defer v.Release()
		for _, a := range addresses {
			got += string("?uF"[v.Vacancy(netip.MustParseAddr(a), s.Now)])
		}
		var free []netip.Prefix
		for _, p := range v.AppendPools(nil, s.Now) {
			free = append(free, p.Prefix)
		}
		if got != want || fmt.Sprint(free) != pools {
			t.Errorf("%s: %s and pools %v, want %s and %s (? in doubt, u unpooled, F free)", when, got, free, want, pools)
		}
	}
	const x, y, both = "[192.0.2.0/25]", "[192.0.2.96/27]", "[192.0.2.0/25]"
	expect("without a source", "??????", "[]")
	s.Send("x", 1, storetest.Subnet4("a", "192.0.2.0/24", "192.0.2.0/25"))
	s.VouchFor(1)
	expect("before its first full statement", "??????", "[]")
	s.State("x", store.Statement{Epoch: 1}, storetest.Subnet4("a", "192.0.2.0/24", "192.0.2.0/25"), storetest.Subnet4("b", "198.51.100.0/24"))
	expect("before the leader vouches", "?????u", "[]")
	s.VouchFor(1)
	expect("x alone", "FFFuuu", x)
	s.State("y", store.Statement{Epoch: 2}, storetest.Subnet4("a", "192.0.2.0/24", "192.0.2.96/27", "10.0.0.0/8"))
	s.VouchFor(1, 2)
	expect("both", "FFFuuu", both)
	s.VouchFor(2)
	expect("the agent of x is gone", "?FFu?u", y)
	s.Now += binding.Time(store.VouchFor.Milliseconds())
	expect("the leader is silent", "?????u", "[]")
	s.State("x", store.Statement{Epoch: 3, Once: true})
	s.Now += 86_400_000
	s.VouchFor()
	expect("a day after a command has stated x", "FFFuuu", x)
	s.Send("static", 4, storetest.Grant4(binding.Lease4{Address: netip.MustParseAddr("203.0.113.9"), ClientID: []byte("a")}, s.Now))
	expect("with a single lease that was pushed", "FFFuuu", x)
	s.State("z", store.Statement{Epoch: 5})
	s.VouchFor(4)
	s.VouchFor()
	expect("the agent of a source without subnets is gone", "FFF???", x)
	s.Forget(storetest.Context(s.Store).Index+1, s.Now, "z", store.Forget{})
	expect("that source is forgotten", "FFFuuu", x)
	s.BeginStatement(storetest.Context(s.Store).Index+1, s.Now, "x", store.Statement{Epoch: 6})
	expect("an agent begins to state x", "?????u", "[]")
}
