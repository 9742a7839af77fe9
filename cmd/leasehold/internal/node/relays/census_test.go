package relays

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"runtime"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/node/renewals"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/test/worldtest"
)

// BenchmarkRenewalCensus counts a million leases on 10,000 links once a minute, with and without following their renewals. Each client has one
// lease, and renews each half hour; one in 500 has stopped. The memory is that of the store and the tracker.
func BenchmarkRenewalCensus(b *testing.B) {
	const clients, links, minutes = 1_000_000, 10_000, 30
	s, now, index := worldtest.NewStore(), binding.Time(1_800_000_000_000), uint64(0)
	renew := func() {
		var changes []binding.Change
		now, index = now+60_000, index+1
		for i := int(index % minutes); i < clients; i += minutes {
			if index > minutes && i%499 == 0 {
				continue
			}
			a := [16]byte{0x20, 1, 0xd, 0xb8}
			binary.BigEndian.PutUint32(a[4:], uint32(i/(clients/links)))
			chain := binding.AppendChain(nil, netip.Addr{}, []binding.Level{{Link: netip.AddrFrom16(a), Peer: netip.IPv6Loopback()}})
			binary.BigEndian.PutUint32(a[12:], uint32(i))
			changes = append(changes, binding.Change{Event: binding.Upsert, Binding: binding.Binding{Prefix: netip.PrefixFrom(netip.AddrFrom16(a), 128),
				DUID: a[6:], Valid: 86400, LastTransaction: now, Chain: chain}})
		}
		s.Apply(store.Batch{Index: index, Clock: now, Source: "kea", Changes: changes})
	}
	for range minutes {
		renew()
	}
	for _, follows := range []bool{false, true} {
		tracker := new(renewals.Tracker)
		count := func() {
			view := s.View()
			defer view.Release()
			r := newRenewalCount(view, tracker)
			if r.hurries = true; follows {
				r.complete["kea"] = now
			}
			countFamily(b.Context(), r, binding.IPv6)
			tracker.FinishCount(now, r.clients, r)
		}
		for i := 0; follows && i <= 3*minutes/2; i++ {
			if renew(); i%9 == 0 {
				count()
			}
		}
		b.Run(fmt.Sprint("renewals=", follows), func(b *testing.B) {
			for b.Loop() {
				b.StopTimer()
				renew()
				b.StartTimer()
				count()
			}
			var m runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&m)
			b.ReportMetric(float64(m.HeapAlloc)/1e6, "MB")
			runtime.KeepAlive(count)
		})
	}
}
