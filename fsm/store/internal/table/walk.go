package table

import (
	"bytes"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/btree"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// Walk calls f with every entry after the position at, in order, until f returns false. It then sets at to the last entry passed to f, and
// reports that there may be more.
func (t *Table) Walk(at *record.EntryKey, f func(place uint64, r record.Record, e record.Packed) bool) bool {
	var p btree.Path
	if !t.clients.Seek(&p, &record.Key{Place: at.Place, DUID: at.DUID, Order: &at.Order}) {
		return false
	}
	if p.IsAt(p.Slot-1, at.Place, at.DUID) {
		p.Slot--
	}
	for ok := p.Settle(); ok; ok = p.Next() {
		r, place := p.Record(), p.Place()
		begun := place == at.Place && r.IsOf(at.DUID)
		for e := range r.All {
			o := e.Order()
			if begun && o.Compare(&at.Order) <= 0 {
				continue
			}
			if !f(place, r, e) {
				at.Place, at.DUID, at.Order = place, append(at.DUID[:0], r.DUID()...), o
				return true
			}
		}
	}
	return false
}

// EachRecord calls f with the client's records on all links, until f returns false. It may skip records that have only kinds before first.
func (t *Table) EachRecord(duid []byte, first binding.Kind, f func(place uint64, rec record.Record) bool) {
	h, from := t.hash.Of(duid), record.Order{Kind: first}
	var links btree.IndexPath
	var p btree.Path
	t.duids.CatchUp()
	links.Seek(t.duids.Root, t.duids.Height, btree.Pair{KeyHash: h})
	for ; links.Settle() && links.Pair().KeyHash == h; links.Slot++ {
		place := record.PlaceOf(binding.LinkID(links.Pair().Link), h)
		ok := t.locate(&p, place, duid, &from) || p.Settle()
		for ; ok && p.IsAt(p.Slot, place, duid); ok = p.Next() {
			if !f(place, p.Record()) {
				return
			}
		}
	}
}

// EachPrefixAround calls f for the active delegated prefixes of other clients that contain the prefix e. It returns the number of lookups.
func (t *Table) EachPrefixAround(duid []byte, e *record.Entry, f func(Stored)) (lookups int) {
	for bits, n := range t.Sums.Delegated[:e.Bits] {
		if n == 0 {
			continue
		}
		lookups++
		a := record.AddressOf(binding.Key{Prefix: netip.PrefixFrom(netip.AddrFrom16(e.Octets), bits).Masked(), Delegated: true})
		if k, ok := t.FindAddress(&a); ok && !k.Entry.Ended() && !bytes.Equal(k.DUID, duid) {
			f(k)
		}
	}
	return lookups
}

// NextDue finds the first entry that is due by the given time. It searches in key order, which does not depend on the page layout, so the result is the same
// on every node. On the way, it recomputes the bounds of pages in which nothing is due.
func (t *Table) NextDue(by binding.Time) (record.EntryKey, bool) { return nextDue(t.clients, by) }

func nextDue(tree *btree.Tree, by binding.Time) (record.EntryKey, bool) {
	var p btree.Path
	for tree.SeekDue(&p, by) {
		for i := range p.Page.Count() {
			r := p.Page.Record(i)
			for e := range r.All {
				if e.Due(tree.History) <= by {
					return r.KeyOf(p.Page.Place(i), e), true
				}
			}
		}
		tree.MakeWritable(&p)
		tree.Tighten(&p)
	}
	return record.EntryKey{}, false
}
