package table

import (
	"bytes"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/btree"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// Stored is the stored entry of an address: the active binding, or else its newest end.
type Stored struct {
	Place uint64
	DUID  []byte       // a copy
	Entry record.Entry // a copy, its octet strings included
}

// Key returns the key of the entry.
func (k *Stored) Key() record.EntryKey {
	return record.EntryKey{Place: k.Place, DUID: k.DUID, Order: k.Entry.Order()}
}

// Get returns a copy of the entry with this key.
func (t *Table) Get(m record.EntryKey) (e record.Entry, ok bool) {
	var p btree.Path
	if !t.locate(&p, m.Place, m.DUID, &m.Order) {
		return e, false
	}
	r := p.Record()
	for x := range r.All {
		if o := x.Order(); o.Compare(&m.Order) == 0 {
			return r.Unpack(x).Clone(), true
		}
	}
	return e, false
}

// seekActive moves p to the client's record with the active binding of the address, and returns the entry's offset in the record. It returns
// -1 if the client has no such binding at this place.
func (t *Table) seekActive(p *btree.Path, place uint64, duid []byte, a *record.Address) int {
	o := record.Order{Kind: binding.NA, Octets: a.Octets, Bits: a.Bits}
	if a.Delegated {
		o.Kind = binding.PD
	}
	if t.locate(p, place, duid, &o) {
		if off := p.Record().FindActive(a); off >= 0 {
			return off
		}
	}
	if a.Delegated || t.Sums.temporary == 0 {
		return -1
	}
	o.Kind = binding.TA
	if t.locate(p, place, duid, &o) {
		return p.Record().FindActive(a)
	}
	return -1
}

// eachEntry calls f with the client's active and ended entries of this kind and address, until f returns false.
func (t *Table) eachEntry(place uint64, duid []byte, kind binding.Kind, a *record.Address, f func(r record.Record, e record.Packed) bool) {
	var p btree.Path
	o := record.Order{Kind: kind, Octets: a.Octets, Bits: a.Bits}
	if !t.locate(&p, place, duid, &o) {
		if !p.Settle() {
			return
		}
	}
	for ok := true; ok && p.IsAt(p.Slot, place, duid); ok = p.Next() {
		r := p.Record()
		for e := range r.All {
			if e.Holds(a) && e.Kind() == kind {
				if !f(r, e) {
					return
				}
				continue
			}
			if q := e.Order(); q.Compare(&o) > 0 {
				return
			}
		}
	}
}

// FindAddress looks up an address. It returns the active binding, or else the newest end whose state is not Moved.
func (t *Table) FindAddress(a *record.Address) (k Stored, ok bool) {
	keyHash := a.Hash(t.hash)
	if at, is := t.crowded[keyHash]; is && at.duid != nil {
		live := t.searchClient(at.place, at.duid, a, &k, &ok)
		if live || ok && k.Entry.Change == at.change {
			return k, true
		}
		k, ok = Stored{}, false
	}
	var last btree.Pair
	var p btree.IndexPath
	entries := 0
	live := false
	p.Seek(t.addresses.Root, t.addresses.Height, btree.Pair{KeyHash: keyHash})
	for ; !live && p.Settle() && p.Pair().KeyHash == keyHash; p.Slot++ {
		entries++
		if q := p.Pair(); q != last || !ok {
			last = q
			live = t.searchPlace(q.Place(), a, &k, &ok)
		}
	}
	if entries >= t.crowd || len(t.crowded) > 0 {
		t.crowded.noteFound(keyHash, entries >= t.crowd, &k, ok)
	}
	return k, ok
}

// searchPlace searches the clients at one place for the address. It returns true if it finds the active binding.
func (t *Table) searchPlace(place uint64, a *record.Address, k *Stored, ok *bool) (live bool) {
	var p btree.Path
	for at := (record.Key{Place: place}); t.clients.Seek(&p, &at) && p.Settle() && p.Place() == place; {
		duid := bytes.Clone(p.Record().DUID())
		if t.searchClient(place, duid, a, k, ok) {
			return true
		}
		at.DUID = append(duid[:len(duid):len(duid)], 0)
	}
	return false
}

// searchClient searches one client for the address. It returns true if it finds the active binding. k keeps a reference to duid.
func (t *Table) searchClient(place uint64, duid []byte, a *record.Address, k *Stored, ok *bool) (live bool) {
	first, last := a.Kinds()
	for kind := first; kind <= last; kind++ {
		t.eachEntry(place, duid, kind, a, func(r record.Record, e record.Packed) bool {
			live = e.State() == binding.Active
			if live || e.State() != binding.Moved && (!*ok || e.Change() > k.Entry.Change) {
				*k, *ok = Stored{Place: place, DUID: duid, Entry: r.Unpack(e).Clone()}, true
			}
			return !live
		})
		if live {
			return true
		}
	}
	return false
}
