package table_test

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
)

// handOn gives one address to the n-th client.
func handOn(s *store.Store, n uint64, event binding.Event) store.Counts {
	duid := binary.BigEndian.AppendUint64([]byte{0, 3, 0, 1}, n)
	c := binding.Change{Event: event, Reason: binding.Released, Binding: binding.Binding{
		Kind: binding.NA, Prefix: netip.MustParsePrefix("2001:db8::1/128"), DUID: duid, IAID: 1,
		Preferred: 3600, Valid: 7200, LastTransaction: storetest.Context(s).Clock + 1,
	}}
	return s.Apply(store.Batch{Index: storetest.Context(s).Index + 1, Clock: storetest.Context(s).Clock + 1, Source: "kea", Changes: []binding.Change{c}})
}

// An address that many clients had one after the other is the last one's, whether the one before had let it go or not.
func TestCrowdedAddress(t *testing.T) {
	s := storetest.NewAtNewestLevel()
	for n := range uint64(10 * table.Crowd) {
		if c := handOn(s, n, binding.Upsert); c.Changed != 1 {
			t.Fatalf("client %d: %+v", n, c)
		}
		if n%3 == 0 {
			if c := handOn(s, n, binding.End); c.Changed != 1 {
				t.Fatalf("end of client %d: %+v", n, c)
			}
		}
		if n > 0 {
			if c := handOn(s, n-1, binding.End); c.Ignored != 1 {
				t.Fatalf("end of client %d, who has it no more: %+v", n-1, c)
			}
		}
	}
	if len(storetest.Table(s).Crowded()) != 1 {
		t.Errorf("%d addresses are crowded, want one", len(storetest.Table(s).Crowded()))
	}
}

// What a change of hands costs after so many others of the same address, beside the first ones.
func BenchmarkChangeOfHands(b *testing.B) {
	for _, before := range []uint64{0, 3000} {
		b.Run(map[uint64]string{0: "first", 3000: "after 3000"}[before], func(b *testing.B) {
			s := storetest.NewAtNewestLevel()
			n := uint64(0)
			for ; n < before; n++ {
				handOn(s, n, binding.Upsert)
			}
			for b.Loop() {
				if before == 0 && n%table.Crowd == 0 {
					s = storetest.NewAtNewestLevel()
				}
				handOn(s, n, binding.Upsert)
				n++
			}
		})
	}
}

// The cost of a renewal and of a new lease for a client that has had many addresses, compared with one that has not, with and without a relay.
func BenchmarkManyAddresses(b *testing.B) {
	for _, before := range []int{0, 16_000} {
		for _, relayed := range []bool{false, true} {
			b.Run(fmt.Sprintf("%d before, relayed %v", before, relayed), func(b *testing.B) {
				s, n, duid := storetest.NewAtNewestLevel(), 0, []byte("duid")
				lease := func(event binding.Event, n int) {
					c := binding.Change{Event: event, Reason: binding.Released, Binding: binding.Binding{Kind: binding.NA, DUID: duid, IAID: 1,
						Prefix: netip.PrefixFrom(netip.AddrFrom16([16]byte{0x20, 1, 0xd, 0xb8, 12: byte(n >> 24), 13: byte(n >> 16), 14: byte(n >> 8), 15: byte(n)}), 128),
						Valid:  7200, LastTransaction: storetest.Context(s).Clock + 1}}
					if relayed {
						a := netip.MustParseAddr("2001:db8::1")
						c.Binding.Chain = binding.AppendChain(nil, a, []binding.Level{{Link: a, Options: []byte("\x00\x25\x00\x05\x00\x00\x00\x09x")}})
					}
					s.Apply(store.Batch{Index: storetest.Context(s).Index + 1, Clock: storetest.Context(s).Clock + 1, Source: "kea", Changes: []binding.Change{c}})
				}
				for ; n < before; n++ {
					lease(binding.Upsert, n)
					lease(binding.End, n)
				}
				for b.Loop() {
					if before == 0 && n%16 == 0 {
						duid = fmt.Appendf(nil, "duid %d", n)
					}
					lease(binding.Upsert, n)
					lease(binding.End, n)
					n++
				}
			})
		}
	}
}
