package fsm

import (
	"testing"

	"github.com/leasehold/leasehold/internal/leaseevent"
	"github.com/leasehold/leasehold/internal/test/alloctest"
)

// TestCostOfABinding counts what a node allocates, because no test can rely on time. Raise a limit only for something that every cluster needs.
func TestCostOfABinding(t *testing.T) {
	const bindings = 200_000
	f, b, s := newAtFloor(Config{Events: leaseevent.New(leaseevent.DefaultSize)}), newLog(t), Session{Source: "kea", Epoch: 1}
	apply(t, f, b.add(AppendLevel(nil, MaxLevel), nil))
	for round, most := range []alloctest.Cost{{Allocations: 0.05, Octets: 315}, {Allocations: 0.02, Octets: 2}} { // new bindings, renewals
		from := len(b.logs)
		b.clock += 1000
		feed(t, b, &s, bindings, uint32(round+1))
		alloctest.Require(t, bindings, most, func() {
			for _, l := range b.logs[from:] {
				if r := apply(t, f, l); r.Counts.Changed == 0 {
					t.Fatalf("nothing has changed: %+v", r)
				}
			}
		})
	}
}
