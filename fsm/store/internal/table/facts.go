package table

import (
	"encoding/binary"
	"fmt"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/btree"
	"github.com/leasehold/leasehold/fsm/store/internal/copies"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// This file stores facts, which say what each server has reported about an address (see package copies). If all servers agree about an address, its facts
// are not stored: they can be rebuilt from the active lease and that lease's claims. The facts of other addresses are stored as octets. There is one tree
// for each copies.Concern, so that a reader can quickly find the few addresses that it needs.
//
// A tree can hold only records. So the facts are stored as the options of one entry. That entry also carries the address, and the time at which the facts
// are due.

// FactsKey is the key under which the facts of an address are stored. To walk over all facts, begin with the zero value.
type FactsKey struct {
	Concern copies.Concern
	Address record.Address
}

// treeKey encodes an address as the place and the DUID that form the key of a record. These keys sort by address.
func treeKey(a *record.Address) (place uint64, duid [10]byte) {
	copy(duid[:], a.Octets[8:])
	if duid[8] = a.Bits; a.Delegated {
		duid[9] = 1
	}
	return binary.BigEndian.Uint64(a.Octets[:]), duid
}

func unpackFacts(r record.Record) (a record.Address, octets []byte, due binding.Time) {
	e := r.Unpack(r.First())
	return e.Address(), e.Options, e.Until
}

// seekFacts moves the path p to the record of an address, and reports whether the record exists. If it does not exist, p points to where it would be
// inserted.
func seekFacts(p *btree.Path, tree btree.TreeRoot, a *record.Address) bool {
	place, duid := treeKey(a)
	return p.Seek(tree.Root, tree.Height, &record.Key{Place: place, DUID: duid[:]}) && p.IsAt(p.Slot, place, duid[:])
}

func rootOf(t *btree.Tree) btree.TreeRoot { return btree.TreeRoot{Root: t.Root, Height: t.Height} }

// FindFacts returns the stored facts of an address, with their concern and the time at which they are due. The octets point into the table, and are nil if the
// address has no stored facts.
func (t *Table) FindFacts(a *record.Address) (concern copies.Concern, octets []byte, due binding.Time) {
	if t.Sums.Facts == [copies.Concerns]uint64{} {
		return 0, nil, 0
	}
	var p btree.Path
	for concern, tree := range t.facts {
		if t.Sums.Facts[concern] > 0 && seekFacts(&p, rootOf(tree), a) {
			_, octets, due := unpackFacts(p.Record())
			return copies.Concern(concern), octets, due
		}
	}
	return 0, nil, 0
}

// HasFacts reports whether an address has stored facts whose concern is less than "end".
func (t *Table) HasFacts(a *record.Address, end copies.Concern) bool {
	for concern := range end {
		if t.Sums.Facts[concern] > 0 && seekFacts(new(btree.Path), rootOf(t.facts[concern]), a) {
			return true
		}
	}
	return false
}

// PutFacts stores the facts of an address, and replaces any facts that have the same key. The octets must not point into the table.
func (t *Table) PutFacts(k *FactsKey, octets []byte, due binding.Time) {
	a := &k.Address
	e := record.Entry{State: binding.Deleted, Bits: a.Bits, Octets: a.Octets, Until: record.ClampTime(due), Options: octets}
	if a.Delegated {
		e.Kind = binding.PD
	}
	place, duid := treeKey(a)
	t.entries = append(t.entries[:0], e)
	rec, _ := t.encoder.Encode(duid[:], t.entries)
	var p btree.Path
	if tree := t.facts[k.Concern]; seekFacts(&p, rootOf(tree), a) {
		tree.Replace(&p, rec)
	} else {
		tree.Insert(&p, place, rec)
		t.Sums.Facts[k.Concern]++
	}
}

// DropFacts removes the facts with this key.
func (t *Table) DropFacts(k *FactsKey) {
	var p btree.Path
	if tree := t.facts[k.Concern]; seekFacts(&p, rootOf(tree), &k.Address) {
		tree.Remove(&p)
		t.Sums.Facts[k.Concern]--
	}
}

// NextFacts advances the key "at" to the next address that has stored facts with a concern less than "end". If no address is left, NextFacts sets the key to
// the zero value and returns false.
func (t *Table) NextFacts(at *FactsKey, end copies.Concern) bool {
	for ; at.Concern < end; *at = (FactsKey{Concern: at.Concern + 1}) {
		var p btree.Path
		if seekFacts(&p, rootOf(t.facts[at.Concern]), &at.Address) {
			p.Slot++
		}
		if p.Settle() {
			at.Address, _, _ = unpackFacts(p.Record())
			return true
		}
	}
	*at = FactsKey{}
	return false
}

// NextDueFacts returns the first address whose facts are due at or before the given time. It searches in key order, like NextDue.
func (t *Table) NextDueFacts(by binding.Time) (a record.Address, found bool) {
	for _, tree := range t.facts {
		if key, found := nextDue(tree, by); found {
			return record.Address{Octets: key.Order.Octets, Bits: key.Order.Bits, Delegated: key.Order.Kind == binding.PD}, true
		}
	}
	return a, false
}

// FindFacts returns the facts with this key, or nil.
func (v *View) FindFacts(k *FactsKey) []byte {
	var p btree.Path
	if !seekFacts(&p, v.facts[k.Concern], &k.Address) {
		return nil
	}
	_, octets, _ := unpackFacts(p.Record())
	return octets
}

// EachFacts calls f for each address whose facts have the given concern, in the order of the addresses, until f returns false.
func (v *View) EachFacts(concern copies.Concern, f func(a record.Address, octets []byte, due binding.Time) bool) {
	var p btree.Path
	tree := v.facts[concern]
	for ok := p.Seek(tree.Root, tree.Height, &record.Key{}) && p.Settle(); ok && f(unpackFacts(p.Record())); ok = p.Next() {
	}
}

// firstFactsKind is the Kind that AsEntryKey uses for concern 0. It is greater than the Kind of any real entry.
const firstFactsKind = binding.PD + 2

// AsEntryKey encodes k as a record.EntryKey. A walk that visits first all entries and then all facts can thus keep its position in one value.
func (k *FactsKey) AsEntryKey() record.EntryKey {
	at := record.EntryKey{Order: record.Order{Kind: firstFactsKind + binding.Kind(k.Concern), Octets: k.Address.Octets, Bits: k.Address.Bits}}
	if k.Address.Delegated {
		at.Place = 1
	}
	return at
}

// FactsKeyIn is the inverse of AsEntryKey. It returns false if the given key is the position of a real entry, and not of facts.
func FactsKeyIn(at *record.EntryKey) (k FactsKey, ok bool) {
	if at.Order.Kind < firstFactsKind {
		return k, false
	}
	return FactsKey{copies.Concern(at.Order.Kind - firstFactsKind), record.Address{Octets: at.Order.Octets, Bits: at.Order.Bits, Delegated: at.Place == 1}}, true
}

// FactsKeyOctets is the size of an encoded FactsKey.
const FactsKeyOctets = 19

// Append appends the key to a snapshot.
func (k *FactsKey) Append(b []byte) []byte {
	_, duid := treeKey(&k.Address)
	return append(append(append(b, byte(k.Concern)), k.Address.Octets[:8]...), duid[:]...)
}

// ReadFactsKey decodes what Append wrote. The error wraps record.ErrSnapshot.
func ReadFactsKey(b []byte) (k FactsKey, err error) {
	k = FactsKey{copies.Concern(b[0]), record.Address{Octets: [16]byte(b[1:]), Bits: b[17], Delegated: b[18] == 1}}
	if k.Concern >= copies.Concerns || k.Address.Bits > 128 || b[18] > 1 {
		return k, fmt.Errorf("%w: facts with the key %x", record.ErrSnapshot, b)
	}
	return k, nil
}
