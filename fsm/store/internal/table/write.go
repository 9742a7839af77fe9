package table

import (
	"bytes"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/btree"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// Insert adds an active binding. It drops the client's ends with the same address and relay chain.
func (t *Table) Insert(place uint64, duid []byte, e *record.Entry) {
	t.links.Acquire(record.LinkOf(place)) // keeps the link, in case dropOlderEnds removes its only record
	t.dropOlderEnds(place, duid, e)
	t.add(place, duid, e)
	t.links.Release(record.LinkOf(place))
}

// ReplaceByEnd puts an end in the place of the active lease old.
func (t *Table) ReplaceByEnd(place uint64, duid []byte, old, end *record.Entry) {
	t.dropOlderEnds(place, duid, end)
	t.add(place, duid, end)
	o := old.Order()
	t.Drop(place, duid, &o)
}

// dropOlderEnds drops the client's ends with the same address and relay chain as e, because e is newer.
func (t *Table) dropOlderEnds(place uint64, duid []byte, e *record.Entry) {
	if t.Sums.Ended == 0 {
		return
	}
	a := e.Address()
	var stale []record.Order
	first, last := a.Kinds()
	for kind := first; kind <= last; kind++ {
		t.eachEntry(place, duid, kind, &a, func(r record.Record, x record.Packed) bool {
			if x.State() != binding.Active && bytes.Equal(r.Chain(x), e.Chain) {
				stale = append(stale, x.Order())
			}
			return true
		})
	}
	for i := range stale {
		t.Drop(place, duid, &stale[i])
	}
}

func (t *Table) locate(p *btree.Path, place uint64, duid []byte, o *record.Order) bool {
	return p.Locate(t.clients.Root, t.clients.Height, place, duid, o)
}

// hasClient reports whether the client has any record at the place. p must be where locate stopped without finding one.
func (t *Table) hasClient(p *btree.Path, place uint64, duid []byte) bool {
	if p.Page != nil && p.Slot > 0 && p.Slot < p.Page.Count() {
		return false // the records before and after p belong to other clients
	}
	var q btree.Path
	return t.clients.Seek(&q, &record.Key{Place: place, DUID: duid}) && q.Settle() && q.IsAt(q.Slot, place, duid)
}

// add puts an entry into its client's record and into the indexes. The slices of e must not point into the table.
func (t *Table) add(place uint64, duid []byte, e *record.Entry) {
	t.addToClient(nil, place, duid, e)
	a := e.Address()
	keyHash := a.Hash(t.hash)
	t.addresses.Insert(btree.PairOf(keyHash, place))
	t.crowded.noteAdded(keyHash, place, duid, e)
}

// addToClient puts an entry into its client's record and all indexes except that of addresses. hint may be nil.
func (t *Table) addToClient(hint *Hint, place uint64, duid []byte, e *record.Entry) {
	var p btree.Path
	o := e.Order()
	found, sure := t.locateByHint(&p, hint, place, duid)
	fresh := !found
	if !sure {
		found = t.locate(&p, place, duid, &o)
		fresh = !found && !t.hasClient(&p, place, duid)
	}
	entries, known := t.entries[:0], false
	if found {
		entries = p.Record().AppendEntries(entries)
		known = slices.ContainsFunc(entries, func(x record.Entry) bool { return bytes.Equal(x.IDs().Octets, e.IDs().Octets) })
	}
	at := len(entries)
	for at > 0 {
		if prev := entries[at-1].Order(); prev.Compare(&o) < 0 {
			break
		}
		at--
	}
	entries = slices.Insert(entries, at, *e)
	t.write(&p, found, place, duid, entries)
	t.entries = entries
	if fresh {
		t.links.Acquire(record.LinkOf(place))
		t.duids.Postpone(btree.Pair{KeyHash: uint32(place), Link: uint32(place >> 32), DUID: 0})
	}
	if !known {
		t.putIDs(place, e.IDs())
	}
	t.count(place, e)
}

// Drop removes the client's entry with the order o, also from the indexes. It returns false if there is none.
func (t *Table) Drop(place uint64, duid []byte, o *record.Order) bool {
	var p btree.Path
	if !t.locate(&p, place, duid, o) {
		return false
	}
	entries := p.Record().AppendEntries(t.entries[:0])
	t.entries = entries
	i := slices.IndexFunc(entries, func(x record.Entry) bool { q := x.Order(); return q.Compare(o) == 0 })
	if i < 0 {
		return false
	}
	e := entries[i]
	known := slices.ContainsFunc(entries, func(x record.Entry) bool {
		q := x.Order()
		return q.Compare(o) != 0 && bytes.Equal(x.IDs().Octets, e.IDs().Octets)
	})
	t.uncount(place, &e)
	t.ids.clear()
	if !known {
		t.ids.gather(t.hash, e.IDs())
	}
	a := e.Address()
	entries = slices.Delete(entries, i, i+1)
	if len(entries) > 0 {
		t.write(&p, true, place, duid, entries)
	} else {
		t.clients.Remove(&p)
		t.releaseClient(place, duid)
	}
	keyHash := a.Hash(t.hash)
	t.addresses.Remove(btree.PairOf(keyHash, place))
	t.crowded.noteRemoved(keyHash, place, duid, &e)
	t.forgetIDs(place)
	return true
}

// Edit calls the function "change" on the entry with the key m, if the entry still exists, and stores the result. The function may set only fields that no
// index depends on. For an active lease, these are the generation, the other claims, the reprieve, Replaced and the Option82Time. For an ended lease, the only
// such field is the cause of the end.
func (t *Table) Edit(m record.EntryKey, change func(*record.Entry)) {
	var p btree.Path
	if !t.locate(&p, m.Place, m.DUID, &m.Order) {
		return
	}
	t.entries = p.Record().AppendEntries(t.entries[:0])
	for i := range t.entries {
		if e := &t.entries[i]; e.Order() == m.Order {
			old := *e
			change(e)
			t.countInSources(&old, -1)
			t.countInSources(e, 1)
			t.write(&p, true, m.Place, m.DUID, t.entries)
			return
		}
	}
}

// releaseClient cleans up after a record of the client was removed. If it was the last one, it releases the link and updates the DUID index.
func (t *Table) releaseClient(place uint64, duid []byte) {
	var p btree.Path
	if !t.clients.Seek(&p, &record.Key{Place: place, DUID: duid}) || !p.Settle() || !p.IsAt(p.Slot, place, duid) {
		t.links.Release(record.LinkOf(place))
	}
	if !t.clients.Seek(&p, &record.Key{Place: place}) || !p.Settle() || p.Place() != place {
		t.duids.Remove(btree.Pair{KeyHash: uint32(place), Link: uint32(place >> 32), DUID: 0})
	}
}

// write stores a client's entries at p, as one record or several. If found is true, they replace the record at p.
func (t *Table) write(p *btree.Path, found bool, place uint64, duid []byte, entries []record.Entry) {
	rec, ok := t.encoder.Encode(duid, entries)
	if ok && (len(rec) <= record.MaxRecord || len(entries) == 1) {
		t.put(p, found, place, rec)
		return
	}
	var recs []record.Record
	t.split(&recs, duid, entries)
	t.put(p, found, place, recs[0])
	for _, rec := range recs[1:] {
		o := record.Packed(rec.First()).Order()
		t.clients.Seek(p, &record.Key{Place: place, DUID: duid, Order: &o})
		t.clients.Insert(p, place, rec)
	}
}

func (t *Table) put(p *btree.Path, found bool, place uint64, rec record.Record) {
	if found {
		t.clients.Replace(p, rec)
	} else {
		t.clients.Insert(p, place, rec)
	}
}

// split encodes a client's entries as several records, each within MaxRecord if possible.
func (t *Table) split(recs *[]record.Record, duid []byte, entries []record.Entry) {
	rec, ok := t.encoder.Encode(duid, entries)
	if ok && (len(rec) <= record.MaxRecord || len(entries) == 1) {
		*recs = append(*recs, bytes.Clone(rec))
		return
	}
	mid := len(entries) / 2
	t.split(recs, duid, entries[:mid])
	t.split(recs, duid, entries[mid:])
}

// SetClaims sets the other claims of an active lease. That is no change for relays.
func (t *Table) SetClaims(m record.EntryKey, x record.Claim) {
	t.Edit(m, func(e *record.Entry) { e.OtherClaims = x })
}

// MarkReplaced marks an active lease as replaced, because its client has got another lease. Relays see no change.
func (t *Table) MarkReplaced(m record.EntryKey) {
	var p btree.Path
	if !t.locate(&p, m.Place, m.DUID, &m.Order) {
		return
	}
	t.clients.MakeWritable(&p)
	for x := range p.Record().All {
		if o := x.Order(); o.Compare(&m.Order) == 0 {
			x.MarkReplaced()
		}
	}
}
