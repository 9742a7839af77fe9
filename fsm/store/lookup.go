package store

import (
	"bytes"
	"math"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// known is the stored entry of an address: the active binding, or else its newest end.
type known struct {
	place uint64
	duid  []byte // a copy
	entry entry  // a copy, its octet strings included
}

// findLive moves p to the client's record with the active binding of the address, and returns the entry's offset in the record. It returns
// -1 if the client has no such binding at this place.
func (s *Store) findLive(p *path, lh uint64, duid []byte, a *address) int {
	o := order{kind: binding.NA, octets: a.octets, bits: a.bits}
	if a.delegated {
		o.kind = binding.PD
	}
	if s.locate(p, lh, duid, &o) {
		if off := p.record().liveAt(a); off >= 0 {
			return off
		}
	}
	if a.delegated || s.sums.temporary == 0 {
		return -1
	}
	o.kind = binding.TA
	if s.locate(p, lh, duid, &o) {
		return p.record().liveAt(a)
	}
	return -1
}

// liveAt is the offset, in the client's record in the store, of the entry in force for the address, -1 if there is none.
func (r record) liveAt(a *address) int {
	b := r.first()
	off := len(r) - len(b)
	for range r.entries() {
		p := packed(r[off:])
		if p.state() == binding.Active && p.holds(a) {
			return off
		}
		off += p.size()
	}
	return -1
}

// eachEntry calls f with every entry of the client for the address of the given kind, in force and ended, until it returns
// false.
func (s *Store) eachEntry(lh uint64, duid []byte, kind binding.Kind, a *address, f func(r record, e packed) bool) {
	var p path
	o := order{kind: kind, octets: a.octets, bits: a.bits}
	if !s.locate(&p, lh, duid, &o) {
		if !p.settle() {
			return
		}
	}
	for ok := true; ok && p.isAt(p.i, lh, duid); ok = p.next() {
		r := p.record()
		for e := range r.all {
			if e.holds(a) && e.kind() == kind {
				if !f(r, e) {
					return
				}
				continue
			}
			if q := e.order(); q.compare(&o) > 0 {
				return
			}
		}
	}
}

// kinds is the first and the last kind that an entry for the address or prefix may have.
func (a *address) kinds() (first, last binding.Kind) {
	if a.delegated {
		return binding.PD, binding.PD
	}
	return binding.NA, binding.TA
}

// known looks up an address. It returns the active binding, or else the newest end whose state is not Moved.
func (s *Store) known(a *address) (k known, ok bool) {
	thing := a.hash(s.hash)
	if at, is := s.crowded[thing]; is && at.duid != nil {
		live := s.knownOf(at.place, at.duid, a, &k, &ok)
		if live || ok && k.entry.mark == at.mark {
			return k, true
		}
		k, ok = known{}, false
	}
	var last pair
	var p pairPath
	entries := 0
	live := false
	p.seek(s.addresses.root, s.addresses.height, pair{thing: thing})
	for ; !live && p.settle() && p.pair().thing == thing; p.i++ {
		entries++
		if q := p.pair(); q != last || !ok {
			last = q
			live = s.knownAt(q.place(), a, &k, &ok)
		}
	}
	if entries >= s.crowd || len(s.crowded) > 0 {
		s.crowded.found(thing, entries >= s.crowd, &k, ok)
	}
	return k, ok
}

// knownAt searches the clients at one place for the address. It returns true if it finds the active binding.
func (s *Store) knownAt(lh uint64, a *address, k *known, ok *bool) (live bool) {
	var p path
	for at := (key{place: lh}); s.clients.seek(&p, &at) && p.settle() && p.place() == lh; {
		duid := bytes.Clone(p.record().duid())
		if s.knownOf(lh, duid, a, k, ok) {
			return true
		}
		at.duid = append(duid[:len(duid):len(duid)], 0)
	}
	return false
}

// knownOf searches one client for the address. It returns true if it finds the active binding. k keeps a reference to duid.
func (s *Store) knownOf(lh uint64, duid []byte, a *address, k *known, ok *bool) (live bool) {
	first, last := a.kinds()
	for kind := first; kind <= last; kind++ {
		s.eachEntry(lh, duid, kind, a, func(r record, e packed) bool {
			live = e.state() == binding.Active
			if live || e.state() != binding.Moved && (!*ok || e.mark() > k.entry.mark) {
				*k, *ok = known{place: lh, duid: duid, entry: r.unpack(e).clone()}, true
			}
			return !live
		})
		if live {
			return true
		}
	}
	return false
}

// clone makes the entry independent of the client's record in the store that it came from.
func (e entry) clone() entry {
	e.chain, e.name, e.options = bytes.Clone(e.chain), bytes.Clone(e.name), bytes.Clone(e.options)
	e.second = e.second.clone()
	return e
}

// findLive is the place in the store of the client that has the binding in force.
func (st *state) findLive(k binding.Key) (lh uint64, ok bool) {
	a := addressOf(k)
	thing := a.hash(st.hash)
	var p pairPath
	p.seek(st.addresses.root, st.addresses.height, pair{thing: thing})
	for ; p.settle() && p.pair().thing == thing; p.i++ {
		if st.holds(p.pair().place(), &a) {
			return p.pair().place(), true
		}
	}
	return 0, false
}

// holds reports whether a client at the place has the address in force.
func (st *state) holds(lh uint64, a *address) bool {
	var p path
	for at := (key{place: lh}); p.seek(st.clients.root, st.clients.height, &at) && p.settle() && p.place() == lh; {
		at.duid, at.order = p.record().duid(), &behindAll
		if st.clientHolds(&p, lh, at.duid, a) {
			return true
		}
	}
	return false
}

// clientHolds reports whether the client has the address in force.
func (st *state) clientHolds(p *path, lh uint64, duid []byte, a *address) bool {
	first, last := a.kinds()
	for kind := first; kind <= last; kind++ {
		o := order{kind: kind, octets: a.octets, bits: a.bits}
		if p.locate(st.clients.root, st.clients.height, lh, duid, &o) && p.record().liveAt(a) >= 0 {
			return true
		}
	}
	return false
}

// takeOnly is like take, for a query with Only. Of a client with many records, it reads only those that can hold the address.
func (c *Cursor) takeOnly(out *binding.Client) (matched bool) {
	p, root, height := &c.path, c.st.clients.root, c.st.clients.height
	lh, duid := p.place(), p.record().duid()
	out.Link, out.DUID, out.Entries = placeLink(lh), duid, out.Entries[:0]
	prefix := c.address.prefix()
	first, last := c.address.kinds()
	for kind := first; kind <= last; kind++ {
		from := order{kind: kind, octets: c.address.octets, bits: c.address.bits}
		to := from
		to.mark = math.MaxUint64
		p.locate(root, height, lh, duid, &from)
		for ok := p.settle(); ok && p.isAt(p.i, lh, duid); ok = p.next() {
			r, before := p.record(), len(out.Entries)
			if o := packed(r.first()).order(); o.compare(&to) > 0 {
				break
			}
			matched = c.unpack(r, out) || matched
			kept := slices.DeleteFunc(out.Entries[before:], func(e binding.Entry) bool { return e.Kind != kind || e.Prefix != prefix })
			out.Entries = out.Entries[:before+len(kept)]
		}
	}
	p.seek(root, height, &key{place: lh, duid: duid, order: &behindAll})
	return matched
}
