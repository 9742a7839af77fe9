package relays

import (
	"context"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
)

// A walk holds a view, so the store copies each page that changes meanwhile. That costs most while a cluster is filled.
func TestLeasesAreNotCountedAgainAndAgainWhileTheyArrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const leases = 10_000
		s := store.New()
		c := newCounter(s.View)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { c.run(ctx, nil) })
		c.get(ctx, false, time.Second)

		changes := make([]binding.Change, leases)
		for i := range changes {
			a := [16]byte{0x20, 1, 0xd, 0xb8, 14: byte(i >> 8), 15: byte(i)}
			changes[i] = binding.Change{Event: binding.Upsert, Binding: binding.Binding{Prefix: netip.PrefixFrom(netip.AddrFrom16(a), 128), DUID: a[:], Valid: 3600}}
		}
		s.Apply(store.Batch{Index: 1, Clock: 1000, Source: "kea", Changes: changes})
		for _, want := range []uint64{0, leases} {
			<-time.After(censusReuseFactor * leases * walkPerLease * 2 / 3)
			if got := c.get(ctx, false, time.Second).leases; got != want {
				t.Errorf("the census has %d leases, want %d", got, want)
			}
		}
	})
}
