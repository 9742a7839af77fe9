package store

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/link"
)

// rehomed moves the bindings that a changed link definition affects, and returns whether the definition changed.
func (s *Store) rehomed(effect link.Effect) outcome {
	if effect.None() {
		return unchanged
	}
	s.rehome(effect)
	return changed
}

// rehome examines the bindings on every link that the effect may concern, and moves those that belong on another link. This work has no
// limit, so from level 7 on rehome only requests a review.
func (s *Store) rehome(effect link.Effect) {
	if effect.None() {
		return
	}
	s.noteReselection()
	if s.level >= boundedLevel {
		if len(effect.Names)+len(effect.Prefixes)+len(effect.Relays)+len(effect.Pools) > 0 {
			s.links.ReviewAgain()
			s.relinked = true
		}
		return
	}
	links := map[binding.LinkID]struct{}{}
	if src := s.byName[effect.Source]; src != nil {
		for _, name := range effect.Names {
			e := entry{source: src.number, name: []byte(name)}
			for id := range s.census.names[string(s.census.nameKey(&e))] {
				links[id] = struct{}{}
			}
		}
	}
	for _, p := range effect.Prefixes {
		linksIn(links, s.places.root, s.places.height, p)
		if s.proven {
			for _, id := range s.links.Having(p) {
				links[id] = struct{}{}
			}
		}
	}
	for _, a := range effect.Relays {
		linksIn(links, s.places.root, s.places.height, netip.PrefixFrom(a, a.BitLen()))
	}
	ids := make([]binding.LinkID, 0, len(links))
	for id := range links {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	for _, anchored := range []bool{false, true} { // addresses first: delegated prefixes follow them in one step
		for _, id := range ids {
			s.rehomeLink(id, anchored)
		}
	}
	if s.proven && len(effect.Prefixes)+len(effect.Pools) > 0 {
		s.links.ReviewAgain() // the census does not count relayed bindings by their own addresses
	}
}

// noteReselection keeps the time for View.Reselected.
func (s *Store) noteReselection() {
	if s.links.TakeReselection() && s.proves {
		s.reselected = s.clock
	}
}

// linksIn adds to links every link that has bindings with a link-address, or an unrelayed address, in the prefix within.
func linksIn(links map[binding.LinkID]struct{}, root *inner, height int, within netip.Prefix) {
	if within.Bits() > blockBits { // unrelayed bindings are counted at the beginning of their block
		block, _ := within.Addr().Prefix(blockBits)
		eachSpot(root, height, block.Addr(), func(s *spot, a netip.Addr) bool {
			if s.relayed || a != block.Addr() {
				return false
			}
			links[s.link] = struct{}{}
			return true
		})
	}
	within = within.Masked()
	eachSpot(root, height, within.Addr(), func(s *spot, a netip.Addr) bool {
		if !s.ended && within.Contains(a) {
			links[s.link] = struct{}{}
		}
		half, _ := a.Prefix(min(within.Bits(), 64)) // spots with one first half are not in the order of addresses
		return half.Contains(within.Addr())
	})
}

// eachSpot calls f with the spots whose upper 64 bits are at least those of from, until f returns false. The spots are sorted by these
// bits, unrelayed spots first.
func eachSpot(root *inner, height int, from netip.Addr, f func(*spot, netip.Addr) bool) {
	first := from.As16()
	var p path
	if !p.seek(root, height, &key{place: binary.BigEndian.Uint64(first[:])}) {
		return
	}
	for ok := p.settle(); ok; ok = p.next() {
		if s := spotFrom(p.place(), p.record().duid()); !f(&s, netip.AddrFrom16(s.octets)) {
			return
		}
	}
}

// reviewShare is how many entries a review looks at for each one that a call of Maintain may touch.
const reviewShare = 4

// reviewLimit is the limit of a review in one log entry, from level 7 on.
const reviewLimit = 1024

// reviewAtOnce does a part of the review at the end of a log entry that has changed links. In a small store that is all of it.
func (s *Store) reviewAtOnce() {
	if s.relinked {
		s.relinked = false
		s.review(reviewLimit)
	}
}

// review continues the review of links (see link.Table.Review), and moves the bindings that belong on another link. It stops only between
// two places in the tree, and returns how much of limit it used.
func (s *Store) review(limit int) int {
	from, due := s.links.Review()
	if !due || limit <= 0 || s.anyRetiring() {
		return 0
	}
	at := position{place: from}
	looked, last := 0, from
	var moves []move
	more := s.walk(&at, func(lh uint64, r record, e packed) bool {
		if (looked >= limit*reviewShare || len(moves) >= limit && s.level >= boundedLevel) && lh != last {
			return false
		}
		looked, last = looked+1, lh
		if e.state() == binding.Active && s.misplaced(lh, r, e) {
			moves = append(moves, move{lh, bytes.Clone(r.duid()), e.order()})
		}
		return true
	})
	for _, m := range moves {
		if e, ok := s.entryAt(m); ok {
			s.move(m)
			s.follow(m.duid, &e)
		}
	}
	s.links.Reviewed(at.place, more)
	s.noteReselection()
	return max(len(moves), looked/reviewShare)
}

// maxMoves bounds the moves that are gathered before they are made.
const maxMoves = 1024

// rehomeLink moves the misplaced bindings of a link. If anchored is true it handles only unrelayed delegated prefixes, otherwise only the
// other bindings.
func (s *Store) rehomeLink(id binding.LinkID, anchored bool) {
	at := position{place: place(id, 0)}
	for more := true; more; {
		var moves []move
		more = s.walk(&at, func(lh uint64, r record, e packed) bool {
			if placeLink(lh) != id {
				return false
			}
			if e.state() == binding.Active && (e.kind() == binding.PD && e[2] == 0) == anchored && s.misplaced(lh, r, e) {
				moves = append(moves, move{lh, bytes.Clone(r.duid()), e.order()})
			}
			return len(moves) < maxMoves
		}) && placeLink(at.place) == id
		for _, m := range moves {
			s.move(m)
		}
	}
}

// misplaced reports whether a binding belongs on another link than the one where it is.
func (s *Store) misplaced(lh uint64, r record, p packed) bool {
	e := r.unpack(p)
	home := s.home(&e, r.duid(), uint32(lh))
	if home == placeLink(lh) {
		return false
	}
	s.links.Acquire(home)
	s.links.Release(home) // made up again when the binding moves
	return true
}

// walk calls f with every entry after the position at, in order, until f returns false. It then sets at to the last entry passed to f, and
// reports that there may be more.
func (s *Store) walk(at *position, f func(lh uint64, r record, e packed) bool) bool {
	var p path
	if !s.clients.seek(&p, &key{place: at.place, duid: at.duid, order: &at.order}) {
		return false
	}
	if p.isAt(p.i-1, at.place, at.duid) {
		p.i--
	}
	for ok := p.settle(); ok; ok = p.next() {
		r, lh := p.record(), p.place()
		begun := lh == at.place && r.isOf(at.duid)
		for e := range r.all {
			o := e.order()
			if begun && o.compare(&at.order) <= 0 {
				continue
			}
			if !f(lh, r, e) {
				at.place, at.duid, at.order = lh, append(at.duid[:0], r.duid()...), o
				return true
			}
		}
	}
	return false
}
