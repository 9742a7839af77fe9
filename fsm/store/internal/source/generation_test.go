package source_test

import (
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
)

// TestGenerationsComeRound runs more resyncs than a generation can count.
func TestGenerationsComeRound(t *testing.T) {
	s := storetest.NewAtNewestLevel()
	up := func(n int) store.Batch {
		return store.Batch{Index: 1, Clock: 1000, Source: "kea", Changes: []binding.Change{{Event: binding.Upsert, Binding: binding.Binding{
			Kind: binding.PD, Prefix: storetest.Delegated(n), DUID: []byte("duid"), Valid: 1000, LastTransaction: 900}}}}
	}
	s.Apply(up(1))
	for range 256 { // none of these comes to its end
		s.BeginStatement(2, 1000, "kea", store.Statement{All: true})
		s.Apply(up(2))
	}
	s.EndStatement(3, 1000, "kea", 0, store.StatementEnd{})
	if got := s.Sweeping(); len(got) != 1 || got[0] != "kea" {
		t.Fatalf("sweeping %v", got)
	}
	if c, more := s.Maintain(4, 1000, 100); c.Swept != 1 || more || s.Len() != 1 {
		t.Fatalf("%+v, %d bindings left, more %v", c, s.Len(), more)
	}
}

// TestGenerationsAreMergedBySweeps: an agent begins again and again, and never lists the same. Nothing ends, with or without ticks between.
func TestGenerationsAreMergedBySweeps(t *testing.T) {
	for _, ticks := range []bool{true, false} {
		s := storetest.NewSite(t)
		const sessions = 600
		for i := range sessions {
			r := storetest.Reporter{Source: "north", Epoch: uint64(i + 1), Agent: "host1", Memory: uint64(i + 1)}
			s.BeginStatement(storetest.Context(s.Store).Index, s.Now, r.Source, r.Statement)
			s.Send(r, storetest.PrefixOf(i))
			if begun := storetest.Sources(s.Store).ByName["north"].NewestResync(r.Epoch) != nil; ticks && !begun {
				t.Fatalf("statement %d has no generation", i)
			}
			if ticks {
				s.Maintain(storetest.Context(s.Store).Index, s.Now, 8)
			}
			if i%50 == 0 {
				s.Restart()
			}
		}
		if s.Settle(); s.Len() != sessions {
			t.Errorf("%d leases of %d are left", s.Len(), sessions)
		}
		if s.ForgetAndSettle("north", store.Forget{}); s.Len() != 0 {
			t.Errorf("%d leases are left of a forgotten source", s.Len())
		}
	}
}
