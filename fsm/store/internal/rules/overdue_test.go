package rules_test

import (
	"bytes"
	"net/netip"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/source"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/proof"
	"github.com/leasehold/leasehold/internal/test/fieldtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

func TestALeaseIsOverdueUntilItsSourceIsComplete(t *testing.T) {
	s, st := storetest.NewDriver(), storetest.Run("a", 1)
	t0 := s.Now
	s.State6("x", st, storetest.Grant6(1, t0), storetest.Grant6(2, t0), storetest.Grant6(3, t0))
	s.Send("pushed", ingestv1.CommandEpoch(2), storetest.Grant6(4, t0))
	s.Looked("x", "a", proof.None)
	last := uint64(0)
	for _, step := range []struct {
		at      binding.Time
		valid   uint32
		changed bool
	}{{19_000, 20, true}, {20_000, 20, false}, {29_000, 20, true}, {34_000, 20, false}} { // the patrol extends the lease at 19 s, before it runs out at 20 s
		s.Now = t0 + step.at
		s.Settle()
		s.Restart(t)
		e, _ := s.Active(1)
		if _, valid := e.Lifetimes(s.Now); valid != step.valid || e.Change > last != step.changed || e.LastTransaction != t0 {
			t.Errorf("after %d ms: valid %d, changed %v, last transaction %d; want %+v", step.at, valid, e.Change > last, e.LastTransaction-t0, step)
		}
		last = e.Change
	}
	v := s.View()
	if status, _ := v.Completeness("x"); status.Overdue != 3 || status.OverdueUntil != t0.Add(20*time.Second+24*time.Hour) || v.Len() != 3 {
		t.Errorf("%d leases and status %+v, want the three of x overdue", v.Len(), status)
	}
	v.Release()

	s.Send("x", st.Epoch, storetest.Grant6(1, s.Now))
	s.Looked("x", "a", proof.None, netip.PrefixFrom(storetest.Delegated(3).Addr(), 128))
	if e, _ := s.Active(2); e.Overdue(s.Now) {
		t.Error("a lease is still overdue after its agent has looked")
	}
	s.Settle()
	for n, want := range map[int]bool{1: true, 2: false, 3: true} {
		if _, ok := s.Active(n); ok != want {
			t.Errorf("1 is renewed, 2 is not, 3 is left out: lease %d is active: %v", n, ok)
		}
	}
	s.SetGrace(storetest.Context(s.Store).Index+1, s.Now, 10*time.Second)
	s.Settle()
	if _, ok := s.Active(3); ok {
		t.Error("a lease is active after a shorter grace time has passed")
	}
}

// Nodes that start with their clocks two days ahead cannot tell that from a long outage. A later election prolongs nothing.
func TestGraceTimeBeginsAnewAfterALongOutage(t *testing.T) {
	s := storetest.NewDriver()
	s.State6("x", storetest.Run("a", 1), storetest.Grant6(1, s.Now))
	s.Looked("x", "a", proof.None)
	for _, step := range []struct {
		passed   binding.Time
		isOutage bool
		stays    bool
	}{{48 * hour, true, true}, {23 * hour, true, true}, {hour, false, false}} {
		if s.Now += step.passed; step.isOutage {
			s.Await(storetest.Context(s.Store).Index+1, s.Now, s.Now, []uint16{1})
			s.Settle()
			s.Await(storetest.Context(s.Store).Index+1, s.Now, 0, nil)
		}
		s.Restart(t)
		s.Settle()
		if e, found := s.Active(1); found != step.stays || e.Overdue(s.Now) != step.stays {
			t.Fatalf("%+v: the lease is stored: %v, with a grace time until %d", step, found, e.GraceUntil-s.Now)
		}
	}
}

// A server renews leases, and its agent comes and goes. No lease ends while it is in use and within the grace time, every other one ends
// once the source is complete, and a store that is restored again and again does the same.
func TestNoLeaseInUseEndsByTheClock(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const clients, grace = 6, 60_000
		stores, st := []*storetest.Driver{storetest.NewDriver(), storetest.NewDriver()}, storetest.Run("a", 1)
		now, granted, known := stores[0].Now, map[int]binding.Time{}, map[int]binding.Time{}
		each := func(f func(s *storetest.Driver)) {
			for _, s := range stores {
				s.Now = now
				f(s)
			}
		}
		each(func(s *storetest.Driver) {
			s.State6("x", st)
			s.SetGrace(storetest.Context(s.Store).Index+1, now, grace*time.Millisecond)
		})
		t.Repeat(map[string]func(*rapid.T){
			"renew":   func(t *rapid.T) { now += 1000; granted[rapid.IntRange(1, clients).Draw(t, "client")] = now },
			"wait":    func(t *rapid.T) { now += binding.Time(rapid.IntRange(1, 30_000).Draw(t, "ms")) },
			"restore": func(t *rapid.T) { stores[1].Restart(t) },
			"tick": func(t *rapid.T) {
				limit := rapid.IntRange(1, 3).Draw(t, "limit")
				each(func(s *storetest.Driver) { s.Maintain(storetest.Context(s.Store).Index+1, now, limit) })
			},
			"look": func(t *rapid.T) {
				for n := range clients + 1 {
					if at := granted[n]; at != known[n] {
						known[n] = at
						each(func(s *storetest.Driver) { s.Send("x", st.Epoch, storetest.Grant6(n, at)) })
					}
				}
				each(func(s *storetest.Driver) { s.Looked("x", "a", proof.None) })
				if rapid.Bool().Draw(t, "settle") {
					each((*storetest.Driver).Settle)
					// Settle twice. A walk over the overdue leases that began before the look has already passed some of them, and the next tick begins a
					// new walk.
					each((*storetest.Driver).Settle)
					for n, at := range granted {
						if _, ok := stores[0].Active(n); ok != (now < at+20_000) {
							t.Fatalf("lease %d is active: %v, %d ms after its last transaction", n, ok, now-at)
						}
					}
				}
			},
			"": func(t *rapid.T) {
				for n, at := range known {
					e, _ := stores[0].Active(n)
					_, valid := e.Lifetimes(now)
					inUse, inGrace, caughtUp := now < granted[n]+20_000, now < at+20_000+grace, provenUntil(storetest.Sources(stores[0].Store).All[0]) >= at+20_000
					if inUse && inGrace && !caughtUp && valid == 0 || !inGrace && valid > 0 {
						t.Fatalf("lease %d has %d s left; in use %v, in the grace time %v", n, valid, inUse, inGrace)
					}
				}
				if !bytes.Equal(stores[0].Written(t), stores[1].Written(t)) {
					t.Fatal("the restored store differs")
				}
			},
		})
	})
}

func TestAMissingLeaseStaysForALifetimeAfterALoss(t *testing.T) {
	for _, lost := range []bool{true, false} {
		s, again := storetest.NewDriver(), storetest.Run("a", 2)
		s.State6("x", storetest.Run("a", 1), storetest.Grant6(1, s.Now))
		s.Looked("x", "a", proof.None)
		s.Now += 60_000
		s.Settle()
		end := store.StatementEnd{Dated: true, DataAge: 100}
		if lost {
			end.DataAge = 5
		}
		s.BeginStatement(storetest.Context(s.Store).Index+1, s.Now, "x", again)
		s.EndStatement(storetest.Context(s.Store).Index+1, s.Now, "x", again.Epoch, end)
		back := s.Now
		for _, after := range []binding.Time{0, 19_000, 20_000} {
			s.Now = back + after
			s.Looked("x", "a", proof.None)
			s.Restart(t)
			s.Settle()
			if e, ok := s.Active(1); ok != (lost && after < 20_000) || ok && !e.Overdue(s.Now) {
				t.Errorf("data lost %v, %d ms after the agent is back: active %v, overdue %v", lost, after, ok, e.Overdue(s.Now))
			}
		}
	}
}

var provenUntil = fieldtest.Reader[source.Source, binding.Time]("Proof", "complete")
