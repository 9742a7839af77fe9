package table

import (
	"encoding/binary"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/btree"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// census counts the active bindings on each link by the facts that decide their link: the relay's link-address, the address block, and the
// source's link name. A changed link definition uses it to find the few links whose bindings may have to move. A query uses it to find the
// links of a link-address. For queries about the past, it also counts ended bindings by link-address.
//
// Only the writer uses the counts. For views, each pair of a link-address or address block and a link is also stored in the tree of places,
// as a record without entries: see spot.key.
type census struct {
	spots map[spot]uint32
	names map[string]map[binding.LinkID]uint32 // by number of the source (two octets) and name. Leases with a name that no configured link has may be on many links
	key   []byte

	changes uint64 // counts the changes of the set of links that a link-address has bindings on
}

// spot is an address, or block of addresses, that has bindings on a link.
type spot struct {
	octets  [16]byte
	link    binding.LinkID
	relayed bool // true for a relay's link-address; false for the block of an unrelayed address or prefix
	ended   bool // it counts ends instead, for queries about the past; only of a relay's link-address
}

// blockBits is the prefix length by which unrelayed bindings are counted. It must be at most 64, so that a block's records lie together in the
// tree of places.
const blockBits = 48

func newCensus() census {
	return census{spots: map[spot]uint32{}, names: map[string]map[binding.LinkID]uint32{}}
}

func spotOf(link binding.LinkID, e *record.Entry) (p spot) {
	p.link, p.ended = link, e.Ended()
	if len(e.Chain) == 0 {
		copy(p.octets[:blockBits/8], e.Octets[:])
		return p
	}
	if a, ok := binding.Chain(e.Chain).LinkAddress(); ok {
		p.octets, p.relayed = a.As16(), true
		return p
	}
	copy(p.octets[:blockBits/8], e.Octets[:])
	return p
}

// spotOctets is the length of the DUID in a spot's record. The record's place is the upper half of the address. Its DUID holds the type of
// the spot, the lower half of the address, and the link.
const spotOctets = 1 + 8 + 4

func (p *spot) key() (place uint64, duid [spotOctets]byte) {
	if p.relayed {
		duid[0] = 1
	}
	if p.ended {
		duid[0] = 2
	}
	copy(duid[1:], p.octets[8:])
	binary.BigEndian.PutUint32(duid[9:], uint32(p.link))
	return binary.BigEndian.Uint64(p.octets[:]), duid
}

func spotFrom(place uint64, duid []byte) (p spot) {
	binary.BigEndian.PutUint64(p.octets[:], place)
	copy(p.octets[8:], duid[1:9])
	p.relayed, p.ended = duid[0] > 0, duid[0] == 2
	p.link = binding.LinkID(binary.BigEndian.Uint32(duid[9:]))
	return p
}

func (c *census) nameKey(e *record.Entry) []byte {
	c.key = append(append(c.key[:0], byte(e.Source>>8), byte(e.Source)), e.LinkName...)
	return c.key
}

// add counts an active binding for its link. It skips IPv4 leases: they have no link-address, and only format levels without IPv4 read the
// other counts.
func (c *census) add(places *btree.Tree, link binding.LinkID, e *record.Entry) {
	if e.IPv4() {
		return
	}
	c.enter(places, spotOf(link, e))
	if len(e.LinkName) == 0 {
		return
	}
	key := c.nameKey(e)
	uses := c.names[string(key)]
	if uses == nil {
		uses = map[binding.LinkID]uint32{}
		c.names[string(key)] = uses
	}
	uses[link]++
}

// drop undoes add.
func (c *census) drop(places *btree.Tree, link binding.LinkID, e *record.Entry) {
	if e.IPv4() {
		return
	}
	c.leave(places, spotOf(link, e))
	if len(e.LinkName) == 0 {
		return
	}
	key := c.nameKey(e)
	uses := c.names[string(key)]
	uses[link]--
	if uses[link] > 0 {
		return
	}
	if delete(uses, link); len(uses) == 0 {
		delete(c.names, string(key))
	}
}

// enter counts one more binding, or end, at a spot.
func (c *census) enter(places *btree.Tree, p spot) {
	n := c.spots[p]
	c.spots[p] = n + 1
	if n == 0 {
		c.mark(places, &p)
	}
}

// leave undoes enter.
func (c *census) leave(places *btree.Tree, p spot) {
	c.spots[p]--
	if c.spots[p] == 0 {
		delete(c.spots, p)
		c.unmark(places, &p)
	}
}

// note increments c.changes when a spot is added or removed. It does so only for the link-address of active leases, because other spots do not
// affect which links a link-address selects.
func (c *census) note(s *spot) {
	if s.relayed && !s.ended {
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
	for key, uses := range other.names {
		all := c.names[key]
		if all == nil {
			c.names[key] = uses
			continue
		}
		for link, n := range uses {
			all[link] += n
		}
	}
}
