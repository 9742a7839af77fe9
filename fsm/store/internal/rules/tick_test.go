package rules_test

import (
	"fmt"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/btree"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/rules"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestEverythingDueIsFound has so many clients that their pages lie three nodes deep. Those in the first pages end first, and these pages go;
// what is due behind them must still be found.
func TestEverythingDueIsFound(t *testing.T) {
	slowtest.Skip(t)
	const clients, first, last, start = 100_000, 2000, 1000, binding.Time(1_000_000)
	s := storetest.NewAtNewestLevel()
	grant := func(clock binding.Time, duids []string, valid func(i int) uint32) {
		b := store.Batch{Index: uint64(clock), Clock: clock, Source: "kea", Epoch: 1}
		for i, duid := range duids {
			var n int
			if _, err := fmt.Sscanf(duid, "client %d", &n); err != nil {
				t.Fatal(err)
			}
			b.Changes = append(b.Changes, binding.Change{Event: binding.Upsert, Binding: binding.Binding{Kind: binding.PD, Prefix: storetest.Delegated(n),
				DUID: []byte(duid), Valid: valid(i), LastTransaction: clock}})
		}
		s.Apply(b)
	}
	duids := make([]string, clients)
	for i := range duids {
		duids[i] = fmt.Sprintf("client %0120d", i)
	}
	grant(start, duids, func(int) uint32 { return 100_000 })
	if storetest.Clients(s).Height < 3 {
		t.Fatalf("the tree is %d nodes high, want 3", storetest.Clients(s).Height)
	}
	var p btree.Path
	duids = duids[:0]
	for ok := storetest.Clients(s).Seek(&p, &record.Key{}) && p.Settle(); ok; ok = p.Next() {
		duids = append(duids, string(p.Record().DUID()))
	}
	grant(start+1, duids, func(i int) uint32 {
		switch {
		case i < first-100:
			return 10
		case i < first: // in the page that is not emptied, and is looked at last
			return 5
		case i < clients-last:
			return 100_000
		}
		return 1500
	})
	for _, step := range []struct {
		after binding.Time // in seconds
		want  uint64
	}{{6, clients - 100}, {11, clients - first}, {607, clients - first}, {900, clients - first}, {1501, clients - first - last}} {
		clock := start + step.after*1000
		for more := true; more; {
			_, more = s.Maintain(uint64(clock), clock, clients)
		}
		if s.Len() != step.want {
			t.Errorf("%d bindings after %d s, want %d", s.Len(), step.after, step.want)
		}
	}
}

// TestMaintainLooksAtALittleAtATime ends a full statement of many leases: however many there are, a call of Maintain looks at no more of
// them than its limit lets it, because readers and log entries wait for it.
func TestMaintainLooksAtALittleAtATime(t *testing.T) {
	const leases, limit = 20_000, 50
	s := storetest.NewServer(t)
	list := make([][2]int, leases)
	for i := range list {
		list[i] = [2]int{i, 1}
	}
	s.BeginStatement(storetest.Context(s.Store).Index, s.Clock, "kea", store.Statement{Epoch: 1, Agent: "a"})
	s.Say(1, list...)
	s.EndStatement(storetest.Context(s.Store).Index, s.Clock, "kea", 1, store.StatementEnd{})
	calls := 1
	for _, more := s.Maintain(storetest.Context(s.Store).Index, s.Clock, limit); more; calls++ {
		_, more = s.Maintain(storetest.Context(s.Store).Index, s.Clock, limit)
	}
	if least := leases / (limit * rules.SweepShare); calls < least {
		t.Errorf("%d calls looked at %d leases, want at least %d", calls, leases, least)
	}
}
