package store

import (
	"bytes"
	"net/netip"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/proof"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// grant6 is the report of client n's prefix, with a valid lifetime of 20 s.
func grant6(n int, at binding.Time) binding.Change {
	return binding.Change{Event: binding.Upsert, Binding: binding.Binding{Kind: binding.PD, Prefix: delegated(n), DUID: []byte{0, 3, byte(n)},
		Preferred: 10, Valid: 20, LastTransaction: at, Stamp: uint32(at / 1000)}}
}

func (s *store4) state6(source string, st Statement, changes ...binding.Change) {
	s.BeginStatement(s.index+1, s.now, source, st)
	s.apply(source, st.Epoch, changes...)
	s.EndStatement(s.index+1, s.now, source, st.Epoch, 0)
	s.settle()
}

// active returns the active entry of client n's prefix.
func (s *store4) active(n int) (e binding.Entry, ok bool) {
	v := s.View()
	defer v.Release()
	var c binding.Client
	if !v.Select(binding.Query{By: binding.ByAddress, Key: binding.Key{Prefix: delegated(n), Delegated: true}}).Next(&c) {
		return e, false
	}
	return c.Entries[0], true
}

func TestALeaseIsOverdueUntilItsSourceIsComplete(t *testing.T) {
	s, st := newProving(), run("a", 1)
	t0 := s.now
	s.state6("x", st, grant6(1, t0), grant6(2, t0), grant6(3, t0))
	s.apply("pushed", ingestv1.CommandEpoch(2), grant6(4, t0))
	s.looked("x", "a", proof.None)
	last := uint64(0)
	for _, step := range []struct {
		at      binding.Time
		valid   uint32
		changed bool
	}{{19_000, 1, true}, {20_000, 20, true}, {29_000, 20, false}, {34_000, 20, true}} {
		s.now = t0 + step.at
		s.settle()
		s.restart(t)
		e, _ := s.active(1)
		if _, valid := e.Lifetimes(s.now); valid != step.valid || e.Change > last != step.changed || e.LastTransaction != t0 {
			t.Errorf("after %d ms: valid %d, changed %v, last transaction %d; want %+v", step.at, valid, e.Change > last, e.LastTransaction-t0, step)
		}
		last = e.Change
	}
	v := s.View()
	if status, _ := v.Completeness("x"); status.Overdue != 3 || status.OverdueUntil != t0.Add(20*time.Second+DefaultGrace) || v.Len() != 3 {
		t.Errorf("%d leases and status %+v, want the three of x overdue", v.Len(), status)
	}
	v.Release()

	s.apply("x", st.Epoch, grant6(1, s.now))
	s.looked("x", "a", proof.None, netip.PrefixFrom(delegated(3).Addr(), 128))
	if e, _ := s.active(2); e.Overdue(s.now) {
		t.Error("a lease is still overdue after its agent has looked")
	}
	s.settle()
	for n, want := range map[int]bool{1: true, 2: false, 3: true} {
		if _, ok := s.active(n); ok != want {
			t.Errorf("1 is renewed, 2 is not, 3 is left out: lease %d is active: %v", n, ok)
		}
	}
	s.SetGrace(s.index+1, s.now, 10*time.Second)
	s.settle()
	if _, ok := s.active(3); ok {
		t.Error("a lease is active after a shorter grace time has passed")
	}
}

// A server renews leases, and its agent comes and goes. No lease ends while it is in use and within the grace time, every other one ends
// once the source is complete, and a store that is restored again and again does the same.
func TestNoLeaseInUseEndsByTheClock(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const clients, grace = 6, 60_000
		stores, st := []*store4{newProving(), newProving()}, run("a", 1)
		now, granted, known := stores[0].now, map[int]binding.Time{}, map[int]binding.Time{}
		each := func(f func(s *store4)) {
			for _, s := range stores {
				s.now = now
				f(s)
			}
		}
		each(func(s *store4) { s.state6("x", st); s.SetGrace(s.index+1, now, grace*time.Millisecond) })
		t.Repeat(map[string]func(*rapid.T){
			"renew":   func(t *rapid.T) { now += 1000; granted[rapid.IntRange(1, clients).Draw(t, "client")] = now },
			"wait":    func(t *rapid.T) { now += binding.Time(rapid.IntRange(1, 30_000).Draw(t, "ms")) },
			"restore": func(t *rapid.T) { stores[1].restart(t) },
			"tick": func(t *rapid.T) {
				limit := rapid.IntRange(1, 3).Draw(t, "limit")
				each(func(s *store4) { s.Maintain(s.index+1, now, limit) })
			},
			"look": func(t *rapid.T) {
				for n := range clients + 1 {
					if at := granted[n]; at != known[n] {
						known[n] = at
						each(func(s *store4) { s.apply("x", st.Epoch, grant6(n, at)) })
					}
				}
				each(func(s *store4) { s.looked("x", "a", proof.None) })
				if rapid.Bool().Draw(t, "settle") {
					each((*store4).settle)
					for n, at := range granted {
						if _, ok := stores[0].active(n); ok != (now < at+20_000) {
							t.Fatalf("lease %d is active: %v, %d ms after its last transaction", n, ok, now-at)
						}
					}
				}
			},
			"": func(t *rapid.T) {
				for n, at := range known {
					e, _ := stores[0].active(n)
					_, valid := e.Lifetimes(now)
					inUse, inGrace, caughtUp := now < granted[n]+20_000, now < at+20_000+grace, stores[0].sources[0].proof.complete >= at+20_000
					if inUse && inGrace && !caughtUp && valid == 0 || !inGrace && valid > 0 {
						t.Fatalf("lease %d has %d s left; in use %v, in the grace time %v", n, valid, inUse, inGrace)
					}
				}
				if !bytes.Equal(stores[0].written(t), stores[1].written(t)) {
					t.Fatal("the restored store differs")
				}
			},
		})
	})
}

func TestAMissingLeaseStaysForALifetimeAfterALoss(t *testing.T) {
	for _, lost := range []bool{true, false} {
		s, again := newProving(), run("a", 2)
		s.state6("x", run("a", 1), grant6(1, s.now))
		s.looked("x", "a", proof.None)
		s.now += 60_000
		s.settle()
		end := StatementEnd{Dated: true, DataAge: 100}
		if lost {
			end.DataAge = 5
		}
		s.BeginStatement(s.index+1, s.now, "x", again)
		s.EndStatementWith(s.index+1, s.now, "x", again.Epoch, end)
		back := s.now
		for _, after := range []binding.Time{0, 19_000, 20_000} {
			s.now = back + after
			s.looked("x", "a", proof.None)
			s.restart(t)
			s.settle()
			if e, ok := s.active(1); ok != (lost && after < 20_000) || ok && !e.Overdue(s.now) {
				t.Errorf("data lost %v, %d ms after the agent is back: active %v, overdue %v", lost, after, ok, e.Overdue(s.now))
			}
		}
	}
}
