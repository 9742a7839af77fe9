package store_test

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"runtime"
	"slices"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
)

// BenchmarkPair lets both servers of a pair report the same changes, at the last release's level and at the newest.
func BenchmarkPair(b *testing.B) {
	for _, family := range []string{"IPv6", "IPv4"} {
		for _, change := range []string{"renewal", "next client"} {
			for _, at := range []uint32{level.Floor, level.Max} {
				b.Run(fmt.Sprint(family, "/", change, "/level ", at), func(b *testing.B) { benchPair(b, at, family == "IPv4", change != "renewal") })
			}
		}
	}
}

func benchPair(b *testing.B, at uint32, ipv4, changesClient bool) {
	const batch = 500
	before := heapInUse()
	s, runs := storetest.Drive(store.New()), []store.Statement{storetest.Run("a", 1), storetest.Run("b", 2)}
	s.SetLevel(at)
	leases := make([]binding.Change, *benchBindings)
	for i := range leases {
		leases[i] = pairLease(i, ipv4, s.Now)
	}
	inputs := heapInUse() - before
	for _, run := range runs {
		s.State6("x", run, leases...)
	}
	s.LookAfter(1000, "a", "b")
	report := func(changes []binding.Change) {
		for _, run := range runs {
			s.Apply(store.Batch{Index: storetest.Context(s.Store).Index + 1, Clock: s.Now, Source: "x", Epoch: run.Epoch, Changes: changes})
		}
	}
	const rounds = 2
	ends, reports, began := make([]binding.Change, 0, batch), 0, storetest.CPU(b)
	for range rounds {
		s.LookAfter(100_000, "a", "b")
		for part := range slices.Chunk(leases, batch) {
			ends = ends[:0]
			for i := range part {
				l := &part[i].Binding
				if l.LastTransaction, l.Stamp = s.Now, uint32(s.Now/1000); changesClient {
					ends = append(ends, s.EndOf(part[i], binding.Released))
				}
			}
			report(ends)
			for i := range ends {
				part[i].Binding.DUID[len(part[i].Binding.DUID)-1]++
			}
			report(part)
			reports += len(runs) * (len(ends) + len(part))
		}
	}
	b.ReportMetric(float64(storetest.CPU(b)-began)/float64(reports), "ns/op")
	b.ReportMetric(float64(heapInUse()-before-inputs)/float64(s.Len()), "heap-B/binding")
	runtime.KeepAlive(leases)
}

func heapInUse() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func pairLease(i int, ipv4 bool, now binding.Time) binding.Change {
	mac := append(binary.BigEndian.AppendUint32([]byte{2}, uint32(i)), 0)
	if ipv4 {
		address := netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)})
		return storetest.Grant4(binding.Lease4{Address: address, HardwareType: 1, HardwareAddress: mac, RelayAgentInfo: append([]byte{1, 6}, mac...)}, now)
	}
	c := storetest.Grant6(1, now)
	l, relay := &c.Binding, binding.Level{Link: netip.MustParseAddr("2001:db8::1"), Peer: netip.AddrFrom16([16]byte{0xfe, 0x80, 13: byte(i >> 16), byte(i >> 8), byte(i)})}
	l.Prefix = netip.PrefixFrom(netip.AddrFrom16([16]byte{0x20, 1, 0xd, 0xb8, byte(i >> 16), byte(i >> 8), byte(i)}), 56)
	l.DUID, l.Valid, l.Chain = append([]byte{0, 3, 0, 1}, mac...), 1000, binding.AppendChain(nil, netip.Addr{}, []binding.Level{relay})
	return c
}
