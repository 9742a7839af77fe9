package table

import (
	"encoding/binary"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/btree"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// census counts the bindings on each link by their relay's link-address. A query uses the census to find the links of a link-address. Ended bindings are
// counted too, for queries about the past.
//
// Only the goroutine that writes the table uses the counts. Views read the tree Table.places instead. That tree has a record without entries for each pair
// of a link-address and a link (see spot.key).
type census struct {
	spots   map[spot]uint32
	changes uint64 // counts the changes of the set of links that a link-address has bindings on
}

// spot is a pair of a relay's link-address and a link. The census counts the bindings of each spot.
type spot struct {
	octets [16]byte
	link   binding.LinkID
	ended  bool // whether the spot counts ended bindings instead of active ones; queries about the past need these
}

func newCensus() census { return census{spots: map[spot]uint32{}} }

// spotOf returns the spot in which the binding e is counted. It returns false if e has no link-address.
func spotOf(link binding.LinkID, e *record.Entry) (spot, bool) {
	a, ok := binding.Chain(e.Chain).LinkAddress()
	return spot{octets: a.As16(), link: link, ended: e.Ended()}, ok
}

// spotOctets is the length of the DUID in a spot's record. The record's place is the upper half of the address. Its DUID holds the type of
// the spot, the lower half of the address, and the link.
const spotOctets = 1 + 8 + 4

func (p *spot) key() (place uint64, duid [spotOctets]byte) {
	if p.ended {
		duid[0] = 1
	}
	copy(duid[1:], p.octets[8:])
	binary.BigEndian.PutUint32(duid[9:], uint32(p.link))
	return binary.BigEndian.Uint64(p.octets[:]), duid
}

// enter adds the binding e, active or ended, to the census of a link.
func (c *census) enter(places *btree.Tree, link binding.LinkID, e *record.Entry) {
	if p, ok := spotOf(link, e); ok {
		if c.spots[p]++; c.spots[p] == 1 {
			c.mark(places, &p)
		}
	}
}

// leave undoes enter.
func (c *census) leave(places *btree.Tree, link binding.LinkID, e *record.Entry) {
	if p, ok := spotOf(link, e); ok {
		if c.spots[p]--; c.spots[p] == 0 {
			delete(c.spots, p)
			c.unmark(places, &p)
		}
	}
}

// note is called when the spot s is added or removed. It increments c.changes only if s counts active leases. Spots of ended leases do not affect which
// links a link-address selects.
func (c *census) note(s *spot) {
	if !s.ended {
		c.changes++
	}
}

func (c *census) mark(places *btree.Tree, s *spot) {
	c.note(s)
	place, duid := s.key()
	var enc record.Encoder
	rec, _ := enc.Encode(duid[:], nil)
	var p btree.Path
	places.Seek(&p, &record.Key{Place: place, DUID: duid[:]})
	places.Insert(&p, place, rec)
}

func (c *census) unmark(places *btree.Tree, s *spot) {
	c.note(s)
	place, duid := s.key()
	var p btree.Path
	if places.Seek(&p, &record.Key{Place: place, DUID: duid[:]}) && p.Settle() {
		places.Remove(&p)
	}
}

// join adds the counts of another census, which must not be used afterwards.
func (c *census) join(places *btree.Tree, other *census) {
	for at, n := range other.spots { // in any order: the same records come into the tree of places
		c.spots[at] += n
		if c.spots[at] == n {
			c.mark(places, &at)
		}
	}
}
