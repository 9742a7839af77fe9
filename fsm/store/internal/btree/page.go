package btree

import (
	"encoding/binary"
	"math/bits"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// Page is a leaf of a Tree: a sorted directory, and then the records. It holds no pointers. ../../DESIGN.md draws it.
//
//	 0 epoch    8   the epoch it was made in
//	 8 due      8   no record here has anything due before
//	16 newest   8   no record here changed after
//	24 records  2
//	26 heap     2   offset of the lowest record; records lie between there and the end of the page
//	28 dead     2   octets in the heap that no record uses
//	30 -        2
//	32 directory: for each record in order
//	     place  8   link and hash of the DUID
//	     offset 2
//	     size   2
//
// Numbers are little endian. A page is pageSize octets, or larger if it has one record that needs it.
type Page []byte

const (
	pageSize   = 4096
	pageHeader = 32
	slotSize   = 12
)

func (p Page) epoch() uint64 { return binary.LittleEndian.Uint64(p) }

func (p Page) setEpoch(e uint64) { binary.LittleEndian.PutUint64(p, e) }

// Due returns a time before which no entry of the page is due.
func (p Page) Due() binding.Time { return binding.Time(binary.LittleEndian.Uint64(p[8:])) }

func (p Page) setDue(t binding.Time) { binary.LittleEndian.PutUint64(p[8:], uint64(t)) }

// Newest returns a number that no change in the page exceeds.
func (p Page) Newest() uint64 { return binary.LittleEndian.Uint64(p[16:]) }

func (p Page) setNewest(m uint64) { binary.LittleEndian.PutUint64(p[16:], m) }

// Count returns the number of records.
func (p Page) Count() int { return int(binary.LittleEndian.Uint16(p[24:])) }

func (p Page) setCount(n int) { binary.LittleEndian.PutUint16(p[24:], uint16(n)) }

func (p Page) heap() int { return int(binary.LittleEndian.Uint16(p[26:])) }

func (p Page) setHeap(n int) { binary.LittleEndian.PutUint16(p[26:], uint16(n)) }

func (p Page) dead() int { return int(binary.LittleEndian.Uint16(p[28:])) }

func (p Page) setDead(n int) { binary.LittleEndian.PutUint16(p[28:], uint16(n)) }

func (p Page) slot(i int) []byte { return p[pageHeader+i*slotSize:][:slotSize] }

// Place returns the place of the record in a slot.
func (p Page) Place(i int) uint64 { return binary.LittleEndian.Uint64(p[pageHeader+i*slotSize:]) }

func (p Page) free() int { return p.heap() - pageHeader - slotSize*p.Count() }

func (p Page) used() int { return len(p) - p.free() - p.dead() }

func fits(size int) bool { return size+slotSize+pageHeader <= pageSize }

func (p Page) offset(i int) int { return int(binary.LittleEndian.Uint16(p.slot(i)[8:])) }

// Record returns the i-th record of the page, without copying it. The writer may change it in place if the page is writable.
func (p Page) Record(i int) record.Record {
	s := p.slot(i)
	off, size := int(binary.LittleEndian.Uint16(s[8:])), int(binary.LittleEndian.Uint16(s[10:]))
	return record.Record(p[off : off+size : off+size])
}

func (p Page) reset(epoch uint64) {
	p.setEpoch(epoch)
	p.setDue(record.Never)
	p.setNewest(0)
	p.setCount(0)
	p.setHeap(len(p))
	p.setDead(0)
}

// LowerPlace returns the slot of the first record at this place or a later one.
func (p Page) LowerPlace(place uint64) int {
	from := 0
	for n := p.Count(); n > 0; n >>= 1 {
		half := n - n>>1
		_, before := bits.Sub64(p.Place(from+half-1), place, 0)
		from += half & -int(before)
	}
	return from
}

// lower returns the slot of the first record that is not less than k.
func (p Page) lower(k *record.Key) int {
	i := p.LowerPlace(k.Place)
	for n := p.Count(); i < n && p.Place(i) == k.Place && p.Record(i).Compare(k) < 0; i++ {
	}
	return i
}

// insert puts a record before the i-th one. It returns false if the page has no room.
func (p Page) insert(i int, place uint64, rec []byte, scratch []byte) bool {
	need := len(rec) + slotSize
	if p.free()+p.dead() < need {
		return false
	}
	if p.free() < need {
		p.compact(scratch)
	}
	n := p.Count()
	dir := p[pageHeader:]
	copy(dir[(i+1)*slotSize:(n+1)*slotSize], dir[i*slotSize:n*slotSize])
	p.setCount(n + 1)
	p.store(i, place, rec)
	return true
}

// store copies a record into the free part of the page, and points slot i to it.
func (p Page) store(i int, place uint64, rec []byte) {
	off := p.heap() - len(rec)
	copy(p[off:], rec)
	p.setHeap(off)
	s := p.slot(i)
	binary.LittleEndian.PutUint64(s, place)
	binary.LittleEndian.PutUint16(s[8:], uint16(off))
	binary.LittleEndian.PutUint16(s[10:], uint16(len(rec)))
}

// replace replaces the i-th record by rec, which must not point into the page. It returns false if the page has no room.
func (p Page) replace(i int, rec []byte, scratch []byte) bool {
	old := p.Record(i)
	if len(rec) <= len(old) {
		copy(old, rec)
		binary.LittleEndian.PutUint16(p.slot(i)[10:], uint16(len(rec)))
		p.setDead(p.dead() + len(old) - len(rec))
		return true
	}
	if p.free()+p.dead()+len(old) < len(rec) {
		return false
	}
	if grow := len(rec) - len(old); p.heap() == p.offset(i) && p.free() >= grow {
		p.setHeap(p.heap() + len(old)) // the record that was written last can grow without leaving a gap
		p.store(i, p.Place(i), rec)
		return true
	}
	binary.LittleEndian.PutUint16(p.slot(i)[10:], 0)
	p.setDead(p.dead() + len(old))
	if p.free() < len(rec) {
		p.compact(scratch)
	}
	p.store(i, p.Place(i), rec)
	return true
}

// remove removes the i-th record.
func (p Page) remove(i int) {
	n := p.Count()
	p.setDead(p.dead() + len(p.Record(i)))
	dir := p[pageHeader:]
	copy(dir[i*slotSize:], dir[(i+1)*slotSize:n*slotSize])
	p.setCount(n - 1)
	if n == 1 {
		p.setHeap(len(p))
		p.setDead(0)
	}
}

// compact closes the gaps between the records. scratch must be at least as large as the page.
func (p Page) compact(scratch []byte) {
	end := len(p)
	for i := range p.Count() {
		rec := p.Record(i)
		end -= len(rec)
		copy(scratch[end:], rec)
		binary.LittleEndian.PutUint16(p.slot(i)[8:], uint16(end))
	}
	copy(p[end:], scratch[end:len(p)])
	p.setHeap(end)
	p.setDead(0)
}

// bounds reads all records of the page, and returns their earliest due time and newest change.
func (p Page) bounds(history binding.Time) (due binding.Time, newest uint64) {
	due = record.Never
	for i := range p.Count() {
		d, m := p.Record(i).Bounds(history)
		due, newest = min(due, d), max(newest, m)
	}
	return due, newest
}
