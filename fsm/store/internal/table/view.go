package table

import (
	"encoding/binary"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/btree"
	"github.com/leasehold/leasehold/fsm/store/internal/copies"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// View is the table at one moment. Its pin keeps the writer from reusing its pages.
type View struct {
	Pin       *btree.Pin
	Hash      record.Hasher
	Clients   btree.TreeRoot
	places    btree.TreeRoot
	facts     [copies.Concerns]btree.TreeRoot
	Addresses btree.IndexRoot
	DUIDs     btree.IndexRoot
	Relays    btree.IndexRoot
	Remotes   btree.IndexRoot
	Sums      sums
	fetches   chan *prefetched

	Change       uint64
	History      binding.Time
	HistorySince binding.Time
	HistoryAfter uint64 // the view has all changes with higher numbers
}

// Freeze returns the table as it is now.
func (t *Table) Freeze() View {
	t.epochs.Collect()
	t.flushIndexes(0)
	var facts [copies.Concerns]btree.TreeRoot
	for i, tree := range t.facts {
		facts[i] = rootOf(tree)
	}
	return View{
		Hash: t.hash, Sums: t.Sums, fetches: t.fetches, Pin: t.epochs.PinNow(), facts: facts,
		Clients:   btree.TreeRoot{Root: t.clients.Root, Height: t.clients.Height},
		places:    btree.TreeRoot{Root: t.places.Root, Height: t.places.Height},
		Addresses: btree.IndexRoot{Root: t.addresses.Root, Height: t.addresses.Height},
		DUIDs:     btree.IndexRoot{Root: t.duids.Root, Height: t.duids.Height},
		Relays:    btree.IndexRoot{Root: t.relays.Root, Height: t.relays.Height},
		Remotes:   btree.IndexRoot{Root: t.remotes.Root, Height: t.remotes.Height},
		Change:    t.Change, History: t.History, HistorySince: t.HistorySince, HistoryAfter: t.historyAfter(),
	}
}

// FindActive returns the place of the client that has the active binding with this key.
func (v *View) FindActive(k binding.Key) (place uint64, ok bool) {
	a := record.AddressOf(k)
	keyHash := a.Hash(v.Hash)
	var p btree.IndexPath
	p.Seek(v.Addresses.Root, v.Addresses.Height, btree.Pair{KeyHash: keyHash})
	for ; p.Settle() && p.Pair().KeyHash == keyHash; p.Slot++ {
		if v.Holds(p.Pair().Place(), &a) {
			return p.Pair().Place(), true
		}
	}
	return 0, false
}

// Holds reports whether a client at the place has the address in force.
func (v *View) Holds(place uint64, a *record.Address) bool {
	var p btree.Path
	for at := (record.Key{Place: place}); p.Seek(v.Clients.Root, v.Clients.Height, &at) && p.Settle() && p.Place() == place; {
		at.DUID, at.Order = p.Record().DUID(), &record.BehindAll
		if v.clientHolds(&p, place, at.DUID, a) {
			return true
		}
	}
	return false
}

// clientHolds reports whether the client has the address in force.
func (v *View) clientHolds(p *btree.Path, place uint64, duid []byte, a *record.Address) bool {
	first, last := a.Kinds()
	for kind := first; kind <= last; kind++ {
		o := record.Order{Kind: kind, Octets: a.Octets, Bits: a.Bits}
		if p.Locate(v.Clients.Root, v.Clients.Height, place, duid, &o) && p.Record().FindActive(a) >= 0 {
			return true
		}
	}
	return false
}

// AppendLinks appends to dst, sorted, the links that have a lease with this link-address or, if ended is true, an end.
func (v *View) AppendLinks(dst []binding.LinkID, linkAddress netip.Addr, ended bool) []binding.LinkID {
	at := spot{octets: linkAddress.As16(), ended: ended}
	place, duid := at.key()
	var p btree.Path
	if p.Seek(v.places.Root, v.places.Height, &record.Key{Place: place, DUID: duid[:]}) {
		for ok := p.Settle(); ok && p.Place() == place; ok = p.Next() {
			d := p.Record().DUID()
			if string(d[:9]) != string(duid[:9]) {
				break
			}
			dst = append(dst, binding.LinkID(binary.BigEndian.Uint32(d[9:])))
		}
	}
	return dst
}

// FetchAddresses prefetches the store's records for these addresses into the CPU caches, many in parallel.
// See store.View.FetchAddresses for details.
func (v *View) FetchAddresses(addresses []netip.Addr) {
	var t *prefetched
	select {
	case t = <-v.fetches:
	default:
		t = new(prefetched)
	}
	t.index.Pairs, t.Places = t.index.Pairs[:0], t.Places[:0]
	for _, a := range addresses {
		x := record.AddressOf(binding.Key{Prefix: netip.PrefixFrom(a, a.BitLen())})
		t.index.Pairs = append(t.index.Pairs, btree.Pair{KeyHash: x.Hash(v.Hash)})
	}
	(&btree.Index{Root: v.Addresses.Root, Height: v.Addresses.Height}).Prefetch(&t.index)
	for k, l := range t.index.Leaves {
		if l == nil {
			continue
		}
		if j := l.Lower(t.index.Pairs[k]); j < l.N && l.P[j].KeyHash == t.index.Pairs[k].KeyHash {
			t.Places = append(t.Places, l.P[j].Place())
		}
	}
	(&btree.Tree{Root: v.Clients.Root, Height: v.Clients.Height}).Prefetch(&t.TreePrefetch, 0)
	select {
	case v.fetches <- t:
	default:
	}
}
