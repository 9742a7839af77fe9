package table

import (
	"bytes"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/link"
	"github.com/leasehold/leasehold/fsm/store/internal/btree"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// prefetched holds the tree paths that a batch of changes will need. Their memory is prefetched for many changes at once, before the changes
// are applied one by one. This is several times faster, because the cache misses overlap.
type prefetched struct {
	btree.TreePrefetch
	asked []int               // changes whose addresses are looked up
	index btree.IndexPrefetch // of these addresses

	hints [btree.PrefetchAhead]Hint
	links uint64 // how often the link table had changed
}

// Hint is the result of the prefetch for one change. Other changes may have been applied since, so a hint is verified before use.
type Hint struct {
	place   uint64 // the client's place, valid while the link table is unchanged; 0 if it is not known yet
	way     int    // index in prefetched.Ways of the path to that place
	unknown int    // for an address that was not found: its position in prefetched.index, from 1; otherwise 0
}

// Prefetch prefetches the tree paths for several changes at once, level by level. Most changes are renewals. The client's record, which is
// needed anyway, shows this, so renewals skip the address index. It returns a hint for each change.
func (t *Table) Prefetch(src string, changes []binding.Change) []Hint {
	fetched := &t.prefetched
	fetched.links = t.links.Changes()
	t.prefetchClients(src, changes)
	fetched.index.Pairs, fetched.asked = fetched.index.Pairs[:0], fetched.asked[:0]
	for i := range changes {
		h := &fetched.hints[i]
		a := record.Address{}
		if e := changes[i].Event; e == binding.Upsert || e == binding.End {
			a = record.AddressOf(changes[i].Binding.Key())
		}
		if h.place == 0 || len(fetched.Pages) == 0 || !fetched.Pages[h.way].Holds(&fetched.Ways[h.way], h.place, changes[i].Binding.DUID, &a) {
			fetched.asked = append(fetched.asked, i)
			fetched.index.Pairs = append(fetched.index.Pairs, btree.Pair{KeyHash: a.Hash(t.hash)})
		}
	}
	if len(fetched.asked) > 0 {
		t.prefetchAddresses(changes)
	}
	return fetched.hints[:len(changes)]
}

// prefetchClients prefetches the records of the clients whose link is already known.
func (t *Table) prefetchClients(src string, changes []binding.Change) {
	fetched := &t.prefetched
	fetched.Places = fetched.Places[:0]
	var before *binding.Binding
	var relay netip.Addr
	for i := range changes {
		b, h := &changes[i].Binding, &fetched.hints[i]
		*h = Hint{}
		if changes[i].Event != binding.Upsert {
			continue
		}
		if before == nil || !bytes.Equal(b.Chain, before.Chain) {
			relay, _ = b.Chain.LinkAddress()
		}
		before = b
		f := link.Facts{Source: src, Name: b.LinkName, LinkAddress: relay, Prefix: b.Prefix, Delegated: b.Kind == binding.PD}
		if f.Delegated && len(b.Chain) == 0 {
			continue // it may follow an address of its client
		}
		id := t.links.Known(f)
		if id == 0 {
			continue
		}
		h.place = record.PlaceOf(id, t.hash.Of(b.DUID))
		if n := len(fetched.Places); n == 0 || fetched.Places[n-1] != h.place {
			fetched.Places = append(fetched.Places, h.place)
		}
		h.way = len(fetched.Places) - 1
	}
	t.clients.Prefetch(&fetched.TreePrefetch, 0)
}

// prefetchAddresses looks up the addresses of changes that are not renewals, and fetches the records that have them.
func (t *Table) prefetchAddresses(changes []binding.Change) {
	fetched := &t.prefetched
	t.addresses.Prefetch(&fetched.index)
	clients := len(fetched.Places)
	for k, l := range fetched.index.Leaves {
		i := fetched.asked[k]
		if l != nil {
			keyHash := fetched.index.Pairs[k].KeyHash
			if j := l.Lower(fetched.index.Pairs[k]); j < l.N && l.P[j].KeyHash == keyHash {
				fetched.Places = append(fetched.Places, l.P[j].Place())
				continue
			}
		}
		if changes[i].Event == binding.Upsert {
			fetched.hints[i].unknown = k + 1
		}
	}
	t.clients.Prefetch(&fetched.TreePrefetch, clients)
}

// locateByHint uses a prefetched path to move p to the client's only record, or to where its first record belongs. If sure is false, the
// caller must search from the root. That happens, for example, at the edge of a page: the client may have records in the next one.
func (t *Table) locateByHint(p *btree.Path, hint *Hint, place uint64, duid []byte) (found, sure bool) {
	if hint == nil || !t.followHint(p, hint, place) {
		return false, false
	}
	p.Slot = p.Page.LowerPlace(place)
	n := p.Page.Count()
	if p.Slot == 0 || p.Slot == n {
		return false, false
	}
	if p.Place() != place {
		return false, true
	}
	return true, p.Slot+1 < n && p.Page.Place(p.Slot+1) != place && p.Record().IsOf(duid)
}

// PrefetchLimit is how many changes one call of Prefetch takes at most.
const PrefetchLimit = btree.PrefetchAhead

// SeemsNew reports whether the table had no entry for the address when the hint was made.
func (h Hint) SeemsNew() bool { return h.unknown > 0 }

// HintedPlace returns the place of the hint's client; 0 if the hint has none, or links have changed since.
func (t *Table) HintedPlace(h Hint) uint64 {
	if t.prefetched.links != t.links.Changes() {
		return 0
	}
	return h.place
}

// followHint moves p to where the prefetch found the place. The caller must check what is there now.
func (t *Table) followHint(p *btree.Path, h *Hint, place uint64) bool {
	return h.place == place && h.way < len(t.prefetched.Ways) && p.Follow(t.clients, &t.prefetched.Ways[h.way])
}
