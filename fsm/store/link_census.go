package store

import (
	"bytes"
	"encoding/binary"

	"github.com/leasehold/leasehold/fsm/binding"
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

// blockBits is the length of the blocks under which unrelayed bindings are counted: the upper half of an address and less, so
// that a block's records lie together in the tree of places.
const blockBits = 48

func newCensus() census {
	return census{spots: map[spot]uint32{}, names: map[string]map[binding.LinkID]uint32{}}
}

func spotOf(link binding.LinkID, e *entry) (p spot) {
	p.link, p.ended = link, e.ended()
	if len(e.chain) == 0 {
		copy(p.octets[:blockBits/8], e.octets[:])
		return p
	}
	if a, ok := binding.Chain(e.chain).LinkAddress(); ok {
		p.octets, p.relayed = a.As16(), true
		return p
	}
	copy(p.octets[:blockBits/8], e.octets[:])
	return p
}

// spotOctets is the length of the DUID in a spot's record. The record's place is the upper half of the address. Its DUID holds the type of
// the spot, the lower half of the address, and the link.
const spotOctets = 1 + 8 + 4

func (p *spot) key() (lh uint64, duid [spotOctets]byte) {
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

func spotFrom(lh uint64, duid []byte) (p spot) {
	binary.BigEndian.PutUint64(p.octets[:], lh)
	copy(p.octets[8:], duid[1:9])
	p.relayed, p.ended = duid[0] > 0, duid[0] == 2
	p.link = binding.LinkID(binary.BigEndian.Uint32(duid[9:]))
	return p
}

func (c *census) nameKey(e *entry) []byte {
	c.key = append(append(c.key[:0], byte(e.source>>8), byte(e.source)), e.name...)
	return c.key
}

// add counts a binding in force for its link. IPv4 leases have no link-address, and came after the format levels that read the other counts.
func (c *census) add(places *tree, link binding.LinkID, e *entry) {
	if e.ipv4() {
		return
	}
	c.enter(places, spotOf(link, e))
	if len(e.name) == 0 {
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

// drop no longer counts a binding for its link.
func (c *census) drop(places *tree, link binding.LinkID, e *entry) {
	if e.ipv4() {
		return
	}
	c.leave(places, spotOf(link, e))
	if len(e.name) == 0 {
		return
	}
	key := c.nameKey(e)
	uses := c.names[string(key)]
	if uses[link]--; uses[link] > 0 {
		return
	}
	if delete(uses, link); len(uses) == 0 {
		delete(c.names, string(key))
	}
}

// enter counts one more binding, or end, at a spot.
func (c *census) enter(places *tree, p spot) {
	n := c.spots[p]
	c.spots[p] = n + 1
	if n == 0 {
		c.mark(places, &p)
	}
}

// leave counts one less.
func (c *census) leave(places *tree, p spot) {
	if c.spots[p]--; c.spots[p] == 0 {
		delete(c.spots, p)
		c.unmark(places, &p)
	}
}

// note counts a change that View.SelectLinks may show.
func (c *census) note(s *spot) {
	if s.relayed && !s.ended {
		c.changes++
	}
}

func (c *census) mark(places *tree, s *spot) {
	c.note(s)
	lh, duid := s.key()
	var enc encoder
	rec, _ := enc.encode(duid[:], nil)
	var p path
	places.seek(&p, &key{place: lh, duid: duid[:]})
	places.insert(&p, lh, rec)
}

func (c *census) unmark(places *tree, s *spot) {
	c.note(s)
	lh, duid := s.key()
	var p path
	if places.seek(&p, &key{place: lh, duid: duid[:]}) && p.settle() {
		places.remove(&p)
	}
}

const (
	// crowd is the number of entries of one address from which the store caches its holder. Few addresses have so many: only those that
	// change clients often within the time for which ends are kept.
	crowd = 16
	// maxCrowded is the maximum number of addresses in that cache.
	maxCrowded = 1 << 16
)

// holder points to the relevant entry of an address that many clients had: the active entry (mark 0), or the newest end. If duid is nil,
// the entry must be searched for.
type holder struct {
	place uint64
	duid  []byte
	mark  uint64
}

// holders caches the result of Store.known for crowded addresses, by hash. Every hit is verified, and a lookup also works without the
// cache. So it is not part of a snapshot, and may differ between nodes.
type holders map[uint32]holder

// entered updates the cache after an entry was added to the store.
func (h holders) entered(thing uint32, lh uint64, duid []byte, e *entry) {
	if _, ok := h[thing]; !ok || e.moved() {
		return // a moved entry does not show who has the address
	}
	at := holder{place: lh, duid: bytes.Clone(duid)}
	if e.ended() {
		at.mark = e.mark // ends are made in the order of their marks
	}
	h[thing] = at
}

// left updates the cache after an entry was removed from the store.
func (h holders) left(thing uint32, lh uint64, duid []byte, e *entry) {
	at, ok := h[thing]
	if !ok || at.place != lh || !bytes.Equal(at.duid, duid) {
		return
	}
	if e.ended() == (at.mark != 0) && (at.mark == 0 || at.mark == e.mark) {
		h[thing] = holder{}
	}
}

// found notes who was found to have an address, if many clients have had it: the next search is then short.
func (h holders) found(thing uint32, many bool, k *known, ok bool) {
	if !ok || !many {
		delete(h, thing)
		return
	}
	if len(h) >= maxCrowded {
		clear(h)
	}
	at := holder{place: k.place, duid: k.duid}
	if k.entry.ended() {
		at.mark = k.entry.mark
	}
	h[thing] = at
}
