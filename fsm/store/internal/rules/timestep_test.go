package rules_test

import (
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
)

// hour is in milliseconds.
const hour binding.Time = 3600_000

// TestClusterTimeStepsForward has cluster time be an hour behind, and then be right at once. Servers list their leases again, with ages that were right
// all the time. So a lease runs as long as it does at its server. Lists whose ages differ by seconds are no news.
func TestClusterTimeStepsForward(t *testing.T) {
	for name, then := range map[string]store.Statement{
		"the same memory": {Epoch: 2, Agent: "a", Memory: 10},
		"another memory":  {Epoch: 2, Agent: "a", Memory: 11},
	} {
		t.Run(name, func(t *testing.T) {
			s := storetest.NewServer(t)
			s.Clock = 10 * hour
			s.ListAged(store.Statement{Epoch: 1, Agent: "a", Memory: 10}, 0)
			s.Clock += hour
			if got := s.ListAged(then, 60_000); got.Changed != 1 {
				t.Errorf("%+v when the lease is listed after the step, want a change", got)
			}
			for i := range binding.Time(5) {
				if got := s.ListAged(then, 60_000-i*2000); got.Unchanged != 1 {
					t.Errorf("%+v when it is listed again, want no change", got)
				}
			}
			if s.Clock += 2*hour - 61_000; s.Settle() != "[1]" {
				t.Error("the lease has ended, though it runs at its server")
			}
			if s.Clock += 2000; s.Settle() != "[]" {
				t.Error("the lease is there, though it has run out")
			}
		})
	}
}

// TestExpiredBeforeItIsListedAgain has cluster time step forward by so much that a lease has run out by the old time. Its server then lists it, after
// it has begun anew or not, with the age that was right all the time.
func TestExpiredBeforeItIsListedAgain(t *testing.T) {
	before := store.Statement{Epoch: 1, Agent: "a", Memory: 10}
	for _, tc := range []struct {
		name string
		then store.Statement
		age  binding.Time
		want string
	}{
		{"the same memory", store.Statement{Epoch: 2, Agent: "a", Memory: 10}, 60_000, "[1]"},
		{"another memory", store.Statement{Epoch: 2, Agent: "a", Memory: 11}, 60_000, "[1]"},
		{"no memory", store.Statement{Epoch: 2, Agent: "a"}, 60_000, "[1]"},
		{"the partner of a pair", store.Statement{Epoch: 2, Agent: "b", Memory: 20}, 60_000, "[1]"},
		{"it has run out at its server too", store.Statement{Epoch: 2, Agent: "a", Memory: 11}, 2 * hour, "[]"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := storetest.NewServer(t)
			s.Clock = 10 * hour
			s.ListAged(before, 0)
			if s.Clock += 3 * hour; s.Settle() != "[]" {
				t.Fatal("the lease is there, though it has run out by cluster time")
			}
			if s.ListAged(tc.then, tc.age); s.Settle() != tc.want {
				t.Errorf("%s are there, want %s", s.Settle(), tc.want)
			}
		})
	}
}

// TestSmallestJumpIsCorrected: agents list their leases again after a jump of 15 s.
func TestSmallestJumpIsCorrected(t *testing.T) {
	s, v := newServers(1, false), version{1, 1, -60}
	s.play(0, seen, v, 0, 0)
	s.Now += 15_000
	s.play(0, listed, v, -15, 0)
	if e, _ := s.stored(v); s.Now-e.LastTransaction != 60_000 {
		t.Errorf("the lease is %d ms old, want a minute", s.Now-e.LastTransaction)
	}
}

// TestListWithoutAgesLengthensNoLease restarts server a with a clock that is behind. Its agent cannot tell the age of a lease that the partner has granted.
func TestListWithoutAgesLengthensNoLease(t *testing.T) {
	const port = "\x01\x02p8"
	for name, copied := range map[string]struct {
		earlySeconds uint32
		port         string
	}{"Kea": {0, port}, "dhcpd": {1, ""}} {
		t.Run(name, func(t *testing.T) {
			s, a, b := storetest.NewDriver(), storetest.Run("a", 1), storetest.Run("b", 2)
			grant := func(port string, at binding.Time) binding.Change {
				return storetest.Grant4(binding.Lease4{Address: netip.MustParseAddr(storetest.PairAddress), HardwareType: 1, HardwareAddress: []byte{1},
					RelayAgentInfo: []byte(port)}, at)
			}
			s.State("x", a, storetest.PairPool())
			s.State("x", b, storetest.PairPool())
			s.LookAfter(5000, "a", "b")
			lease := grant(copied.port, s.Now-binding.Time(copied.earlySeconds)*1000)
			lease.Binding.Valid += copied.earlySeconds
			s.Send("x", b.Epoch, grant(port, s.Now))
			s.Send("x", a.Epoch, lease)

			s.LookAfter(500_000, "a", "b")
			lease.Binding.LastTransaction = s.Now
			s.State("x", storetest.Run("a", 3), storetest.PairPool(), lease)
			s.LookAfter(498_000, "a", "b")
			s.WantLeases(t, "before its end", 1)
			s.LookAfter(10_000, "a", "b")
			s.WantLeases(t, "after its end", 0)
		})
	}
}
