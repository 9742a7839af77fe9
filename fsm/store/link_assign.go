package store

import (
	"bytes"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/link"
)

// home is the link that an entry of the client belongs on.
func (s *Store) home(e *entry, duid []byte, h uint32) binding.LinkID {
	anchor := binding.LinkID(0)
	if e.anchored() {
		anchor = s.anchor(e.source, duid, h)
	}
	return s.homeBeside(e, anchor)
}

// homeBeside is home for an entry whose client's anchor is already known. The anchor is the link of the client's lowest address.
func (s *Store) homeBeside(e *entry, anchor binding.LinkID) binding.LinkID {
	a := e.address()
	f := link.Facts{
		Source:    s.sourceAt(e.source).name,
		Name:      e.name,
		Prefix:    a.prefix(),
		Delegated: e.delegated(),
		Anchor:    anchor,
	}
	if a, ok := binding.Chain(e.chain).LinkAddress(); ok {
		f.LinkAddress = a
	}
	return s.links.Home(f)
}

// PreferProof enables a rule of format level 6 for choosing the link of a lease. The lease's address, relay and pool take precedence over
// the link name that the source sends (see link.Table.Home). Maintain moves the stored bindings to their new links, a part at a time.
//
// Deprecated: use SetLevel(6), which also switches on the rules of the levels below.
func (s *Store) PreferProof() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.epochs.collect()
	s.proven, s.current = true, nil
	s.links.PreferProof()
}

// anchored reports whether a binding is on the link of its client's address: a delegated prefix that came unrelayed.
func (e *entry) anchored() bool { return e.delegated() && len(e.chain) == 0 }

// anchors reports whether an entry may decide the link of its client's delegated prefixes.
func (e *entry) anchors() bool { return !e.delegated() && len(e.chain) == 0 && !e.ipv4() }

// anchor is the link of the client's lowest address lease without relay chain from the same source; 0 if it has none.
func (s *Store) anchor(source uint16, duid []byte, h uint32) (id binding.LinkID) {
	var lowest [16]byte
	s.eachRecord(duid, h, order{}, func(p *path) bool {
		r := p.record()
		for e := range r.all {
			if e.kind() == binding.PD {
				break
			}
			if e.state() != binding.Active || e.source() != source || e[2] != 0 {
				continue
			}
			if o := e.octets(); id == 0 || bytes.Compare(o[:], lowest[:]) < 0 {
				id, lowest = placeLink(p.place()), o
			}
		}
		return true
	})
	return id
}

// eachRecord calls f with a path to every record of the client, on every link, that may have an entry not before from, until f returns false.
func (s *Store) eachRecord(duid []byte, h uint32, from order, f func(*path) bool) {
	var links pairPath
	var p path
	s.duids.catchUp()
	links.seek(s.duids.root, s.duids.height, pair{thing: h})
	for ; links.settle() && links.pair().thing == h; links.i++ {
		lh := place(binding.LinkID(links.pair().link), h)
		ok := s.locate(&p, lh, duid, &from) || p.settle()
		for ; ok && p.isAt(p.i, lh, duid); ok = p.next() {
			if !f(&p) {
				return
			}
		}
	}
}

// move is a binding on its way to another link.
type move struct {
	place uint64
	duid  []byte
	order order
}

// follow moves the client's unrelayed delegated prefixes to the link of its addresses, after the client's entry e was added, changed or
// removed.
func (s *Store) follow(duid []byte, e *entry) {
	if !e.anchors() {
		return
	}
	h := s.hash.of(duid)
	var moves []move
	s.eachRecord(duid, h, order{kind: binding.PD}, func(p *path) bool { // a client may have had thousands of addresses
		r := p.record()
		for x := range r.all {
			if x.state() == binding.Active && x.kind() == binding.PD && x[2] == 0 && x.source() == e.source {
				moves = append(moves, move{p.place(), duid, x.order()})
			}
		}
		return true
	})
	if len(moves) == 0 {
		return
	}
	anchor := s.anchor(e.source, duid, h) // computed once: a client may have had thousands of addresses and prefixes
	for _, m := range moves {
		if old, ok := s.entryAt(m); ok {
			s.moveTo(s.homeBeside(&old, anchor), m, &old)
		}
	}
}

// move brings one binding to the link where it belongs, if it is not there.
func (s *Store) move(m move) {
	if old, ok := s.entryAt(m); ok && !old.ended() {
		s.moveTo(s.home(&old, m.duid, uint32(m.place)), m, &old)
	}
}

// moveTo moves the binding at m to the link home. old is a copy of the binding.
func (s *Store) moveTo(home binding.LinkID, m move, old *entry) {
	if home == placeLink(m.place) {
		return
	}
	s.links.Acquire(home)
	defer s.links.Release(home)
	src := s.sourceAt(old.source)
	doomed := src.sweeping && src.stateAfterSweep(old.gen, old.stamp, old.valid, old.replaced) != binding.Active
	if doomed && s.judges {
		return // the sweep ends it where it is
	}
	if doomed && s.silent {
		s.finish(m.place, m.duid, old, binding.Swept)
		return
	}
	s.finish(m.place, m.duid, old, binding.Moved)
	e := *old
	lh := place(home, uint32(m.place))
	e.mark = s.nextMark(lh)
	s.insert(lh, m.duid, &e)
	if doomed {
		src.swept = position{} // restart the sweep: the binding may have moved to a place that it has already passed
	}
}
