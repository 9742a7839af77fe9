package store_test

import (
	"net/netip"
	"testing"

	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
)

// news is what one source says of one key, or of its links, in its order.
type news struct {
	source  string
	changes []binding.Change
}

// drawNews draws random reports of several sources. The reports are limited so that the result does not depend on their order in the log. All reports of a
// key are about one client, and no two sources report the same time. If several sources have a key, none of them ends the lease. Without these limits the
// order would matter, because the store does not remember an end that follows another end.
func drawNews(t *rapid.T) (all []news) {
	for i, a := range append(storetest.WorldAddresses, storetest.WorldPrefixes...) {
		first := binding.Change{Event: binding.Upsert}
		b := &first.Binding
		if p, err := netip.ParsePrefix(a); err == nil {
			b.Kind, b.Prefix = binding.PD, p.Masked()
		} else {
			b.Prefix = netip.PrefixFrom(netip.MustParseAddr(a), 128)
		}
		b.DUID = []byte(rapid.SampledFrom(storetest.WorldDUIDs).Draw(t, "duid"))
		b.IAID = uint32(i)
		b.Valid, b.Preferred = 1000, 500
		// Either all reports of a key have relay data, or none has. A report without relay data would keep the data of the previous report, so the order
		// would matter.
		isRelayed := rapid.Bool().Draw(t, "relayed")
		sources := rapid.SliceOfNDistinct(rapid.SampledFrom(storetest.WorldSources), 0, 3, rapid.ID).Draw(t, "sources")
		for n, source := range sources {
			one := news{source: source}
			for j := range rapid.IntRange(1, 4).Draw(t, "changes") {
				c := first
				c.Binding.LastTransaction = binding.Time(1_000_000 + (rapid.IntRange(0, 5).Draw(t, "later")+6*j)*36_000 + n*12_000)
				c.Binding.Stamp = uint32(c.Binding.LastTransaction / 1000)
				if len(sources) == 1 && rapid.IntRange(0, 2).Draw(t, "end") == 0 {
					c.Event, c.Reason = binding.End, binding.Released
				} else {
					c.Binding.LinkName = []byte(rapid.SampledFrom(storetest.WorldNames).Draw(t, "name"))
					for isRelayed && len(c.Binding.Chain) == 0 {
						c.Binding.Chain = storetest.DrawChain(t)
					}
				}
				one.changes = append(one.changes, c)
			}
			all = append(all, one)
		}
	}
	for _, source := range storetest.WorldSources {
		for _, label := range []string{"x", "y"} {
			one := news{source: source}
			for range rapid.IntRange(0, 3).Draw(t, "definitions") {
				c := binding.Change{Event: rapid.SampledFrom([]binding.Event{3, 3, 4}).Draw(t, "event"), Link: storetest.DrawLink(t)}
				c.Link.Label = label
				one.changes = append(one.changes, c)
			}
			all = append(all, one)
		}
	}
	return all
}

// TestHashDoesNotDependOnOrder applies the same news in several orders, each keeping the order of every source for every key,
// and cut into batches in different ways.
func TestHashDoesNotDependOnOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		all := drawNews(t)
		var hash [32]byte
		for round := range 3 {
			s := store.NewWithHasher(record.Hasher{Values: rapid.SampledFrom([]uint32{0, 3}).Draw(t, "hashes")})
			left := make([]int, len(all))
			var batch store.Batch
			flush := func() {
				batch.Index++
				batch.Clock = 2_000_000 + binding.Time(batch.Index)
				s.Apply(batch)
				batch.Changes = nil
			}
			for {
				var open []int
				for i := range all {
					if left[i] < len(all[i].changes) {
						open = append(open, i)
					}
				}
				if len(open) == 0 {
					break
				}
				i := rapid.SampledFrom(open).Draw(t, "next")
				if batch.Source != all[i].source || rapid.IntRange(0, 5).Draw(t, "cut") == 0 {
					flush()
				}
				batch.Source = all[i].source
				batch.Changes = append(batch.Changes, all[i].changes[left[i]])
				left[i]++
			}
			flush()
			s.ReviewAll(storetest.Context(s).Clock)
			v := s.View()
			if h := v.Hash(); round == 0 {
				hash = h
			} else if h != hash {
				t.Fatalf("round %d ends in another state", round)
			}
			v.Release()
		}
	})
}
