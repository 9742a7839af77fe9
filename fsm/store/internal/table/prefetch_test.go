package table_test

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/btree"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// crowdedChange is news of one of a few hundred clients, whose records fill some dozens of pages.
func crowdedChange(r *rand.Rand, clock binding.Time) binding.Change {
	n := r.IntN(400)
	c := binding.Change{Event: binding.Upsert}
	if r.IntN(8) == 0 {
		c.Event, c.Reason = binding.End, binding.Released
	}
	b := &c.Binding
	b.DUID = binary.BigEndian.AppendUint16([]byte{0, 3, 0, 1}, uint16(n))
	b.Prefix = netip.PrefixFrom(netip.AddrFrom16([16]byte{0x20, 1, 0xd, 0xb8, 13: byte(r.IntN(2)), 14: byte(n >> 8), 15: byte(n)}), 128)
	b.Valid, b.LastTransaction, b.Stamp = 7200, clock, uint32(clock/1000)
	if c.Event == binding.Upsert {
		link := netip.AddrFrom16([16]byte{0x20, 1, 0xd, 0xb8, 7: byte(n % 3), 15: 1})
		id := binary.BigEndian.AppendUint32([]byte{0, 53, 0, 4}, uint32(n%7))
		b.Chain = binding.AppendChain(nil, link, []binding.Level{{Link: link, Options: append(id, 0, 37, 0, 2, 1, byte(n))}})
		b.Options = append([]byte{0, 39, 0, 200}, bytes.Repeat([]byte{byte(n)}, 200)...)
	}
	return c
}

// TestBatchEqualsItsChanges applies the same changes together and one by one. Paths noted for a batch must do no harm when its earlier changes have
// moved the records and pairs.
func TestBatchEqualsItsChanges(t *testing.T) {
	slowtest.Skip(t)
	for seed := range uint64(20) {
		r := rand.New(rand.NewPCG(seed, 1))
		whole, single := storetest.NewAtNewestLevel(), storetest.NewAtNewestLevel()
		for i := range 30 {
			b := store.Batch{Index: uint64(i + 1), Clock: storetest.BenchStart + binding.Time(i*1000), Source: "kea"}
			for range r.IntN(3 * btree.PrefetchAhead) {
				b.Changes = append(b.Changes, crowdedChange(r, b.Clock))
			}
			whole.Apply(b)
			all := b.Changes
			for j := range all {
				b.Changes = all[j : j+1]
				single.Apply(b)
			}
			if r.IntN(3) == 0 {
				defer whole.View().Release()
			}
		}
		if !bytes.Equal(octetsOf(t, whole), octetsOf(t, single)) {
			t.Fatalf("seed %d: another state than one by one", seed)
		}
		sameIndexes(t, whole)
	}
}

func octetsOf(t *testing.T, s *store.Store) []byte {
	v := s.Snapshot()
	defer v.Release()
	var b bytes.Buffer
	if _, err := v.WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// sameIndexes compares a store's indexes with those that a restored one gets from the records.
func sameIndexes(t *testing.T, s *store.Store) {
	again, err := store.Restore(bytes.NewReader(octetsOf(t, s)))
	errtest.Must(t, err)
	for name, trees := range map[string][2]*btree.Index{"addresses": {storetest.Index(s, "addresses"), storetest.Index(again, "addresses")}, "duids": {storetest.Index(s, "duids"), storetest.Index(again, "duids")},
		"relays": {storetest.Index(s, "relays"), storetest.Index(again, "relays")}, "remotes": {storetest.Index(s, "remotes"), storetest.Index(again, "remotes")}} {
		var p, q btree.IndexPath
		p.Seek(trees[0].Root, trees[0].Height, btree.Pair{})
		q.Seek(trees[1].Root, trees[1].Height, btree.Pair{})
		for i := 0; ; i++ {
			more := p.Settle()
			if more != q.Settle() || more && p.Pair() != q.Pair() {
				t.Fatalf("pair %d of %s is not what the records say", i, name)
			}
			if !more {
				break
			}
			p.Slot++
			q.Slot++
		}
	}
}
