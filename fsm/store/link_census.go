package store

import (
	"bytes"
	"encoding/binary"

	"github.com/leasehold/leasehold/fsm/binding"
)

// census counts, for bindings in force, what decides the link of a binding: which links the bindings of one relay's
// link-address are on, those of one block of addresses, and those of one name that a source has for a link. With it a changed
// link definition finds the few links whose bindings may have to move, and a query the links of a link-address. For a query about the past it
// also counts the ends of what came through a relay's link-address.
//
// The counts are the writer's. That a link-address or a block of addresses has bindings on a link is also a record without
// entries in the tree of places, which views see: at the upper half of the address, under a DUID of spot octets.
type census struct {
	spots map[spot]uint32
	names map[string]map[binding.LinkID]uint32 // by number of the source (two octets) and name. Leases with a name that no configured link has may be on many links
	key   []byte

	changes uint64 // of which links the bindings of a relay's link-address are on
}

// spot is an address, or block of addresses, that has bindings on a link.
type spot struct {
	octets  [16]byte
	link    binding.LinkID
	relayed bool // a relay's link-address; else the block that an unrelayed address or prefix begins in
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

// A spot's record is at the upper half of its address, with the rest of it as DUID: how it is meant, lower half, link.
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
	// crowd is from how many entries on it is remembered who of them counts. Few addresses ever have so many: those that change
	// hands again and again within the time for which ends are kept.
	crowd = 16
	// maxCrowded bounds for how many addresses that is remembered.
	maxCrowded = 1 << 16
)

// holder leads to what is known of an address that many clients had: the entry in force (mark 0), or the newest end. Without
// duid it has to be looked for.
type holder struct {
	place uint64
	duid  []byte
	mark  uint64
}

// holders says of crowded addresses, by hash, what known would find. It decides nothing: whatever it says is looked at, and who
// has the address may be asked without it. So it is in no snapshot, and need not be the same on all nodes.
type holders map[uint32]holder

// entered follows an entry that was put into the store.
func (h holders) entered(thing uint32, lh uint64, duid []byte, e *entry) {
	if _, ok := h[thing]; !ok || e.moved() {
		return // an exit says nothing of the address
	}
	at := holder{place: lh, duid: bytes.Clone(duid)}
	if e.ended() {
		at.mark = e.mark // ends are made in the order of their marks
	}
	h[thing] = at
}

// left follows an entry that was taken out of the store.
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
