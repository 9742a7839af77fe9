package store

import (
	"fmt"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// TestEverythingDueIsFound has so many clients that their pages lie three nodes deep. Those in the first pages end first, and these pages go;
// what is due behind them must still be found.
func TestEverythingDueIsFound(t *testing.T) {
	slowtest.Skip(t)
	const clients, first, last, start = 100_000, 2000, 1000, binding.Time(1_000_000)
	s := New()
	grant := func(clock binding.Time, duids []string, valid func(i int) uint32) {
		b := Batch{Index: uint64(clock), Clock: clock, Source: "kea", Epoch: 1}
		for i, duid := range duids {
			var n int
			if _, err := fmt.Sscanf(duid, "client %d", &n); err != nil {
				t.Fatal(err)
			}
			b.Changes = append(b.Changes, binding.Change{Event: binding.Upsert, Binding: binding.Binding{Kind: binding.PD, Prefix: delegated(n),
				DUID: []byte(duid), Valid: valid(i), LastTransaction: clock}})
		}
		s.Apply(b)
	}
	duids := make([]string, clients)
	for i := range duids {
		duids[i] = fmt.Sprintf("client %0120d", i)
	}
	grant(start, duids, func(int) uint32 { return 100_000 })
	if s.clients.height < 3 {
		t.Fatalf("the tree is %d nodes high, want 3", s.clients.height)
	}
	var p path
	duids = duids[:0]
	for ok := s.clients.seek(&p, &key{}) && p.settle(); ok; ok = p.next() {
		duids = append(duids, string(p.record().duid()))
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
