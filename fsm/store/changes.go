package store

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/prefetch"
)

// Changes walks over the IPv6 clients with a change behind a given one, in the one order of answers: link, then client. It is what
// catching up (RFC 7653 8.4) and bulk with times read. A client comes whole, its ends included, also one that has nothing but
// ends left. Pages in which nothing changed are passed over.
//
// The order is not that of the changes: until a walk has come to its end, a reader that wants to go on from where it was
// interrupted has to begin again behind the change that the walk began behind.
type Changes struct {
	cursor Cursor
	after  uint64
	newest uint64
	begun  bool
}

// Changes begins a walk over all that changed behind the change with the number after; 0 is before all. Numbers grow in the
// order of the log; ChangeAt gives the one to begin at for a time.
func (v *View) Changes(after uint64) *Changes {
	return &Changes{cursor: Cursor{st: v.state}, after: after}
}

// ChangeAt is a number for View.Changes, behind which lie all changes made at the closed time t or later, and none made before.
func ChangeAt(t binding.Time) uint64 {
	return binding.ChangesFrom(t)
}

// Newest is the number of the newest change of the client in the store that Next filled in last.
func (c *Changes) Newest() uint64 { return c.newest }

// Next fills out with the next client in the store that has changed; false at the end.
func (c *Changes) Next(out *binding.Client) bool {
	p := &c.cursor.path
	st := c.cursor.st
	if !c.begun {
		c.begun = true
		if !p.seek(st.clients.root, st.clients.height, &key{}) {
			return false
		}
	}
	for p.page != nil {
		if p.page.newest() <= c.after && !p.nextChanged(c.after) || !p.settle() {
			return false
		}
		if p.page.newest() <= c.after {
			continue
		}
		if _, newest := p.record().bounds(0); newest <= c.after || p.record().family() != binding.IPv6 {
			p.i++
			if !p.settle() {
				return false
			}
			continue
		}
		lh, duid := p.place(), p.record().duid()
		p.seek(st.clients.root, st.clients.height, &key{place: lh, duid: duid}) // a client begins with its first record
		p.settle()
		c.newest = c.newestOf(lh, duid)
		c.cursor.fill(out)
		return true
	}
	return false
}

// newestOf is the newest change of the client that the walk is at.
func (c *Changes) newestOf(lh uint64, duid []byte) (newest uint64) {
	for p, ok := c.cursor.path, true; ok && p.isAt(p.i, lh, duid); ok = p.next() {
		_, m := p.record().bounds(0)
		newest = max(newest, m)
	}
	return newest
}

// nextChanged leads to the first record of the next page in which something may have changed behind after.
func (p *path) nextChanged(after uint64) bool {
	d := p.depth - 1
	for {
		n := p.nodes[d]
		for p.at[d]++; p.at[d] < n.n && n.newest[p.at[d]] <= after; p.at[d]++ {
		}
		switch {
		case p.at[d] < n.n && d == p.depth-1:
			p.page, p.i = n.pages[p.at[d]], 0
			return true
		case p.at[d] < n.n:
			d++
			p.nodes[d], p.at[d] = n.kids[p.at[d-1]], -1
		case d == 0:
			p.page = nil
			return false
		default:
			d--
		}
	}
}

// BeginHistory lets the history begin at t, or at the store's clock if that is later, and the clock and the numbers of changes go on
// from there: whoever asks for changes of before is told that history does not reach so far (RFC 7653 8.4.1). It is for a store
// that is cut off from what readers have seen since, and never part of applying an entry.
func (s *Store) BeginHistory(t binding.Time) {
	s.begin(s.index, t)
	defer s.mu.Unlock()
	s.historySince = max(s.historySince, s.clock)
	s.mark = max(s.mark, ChangeAt(s.historySince)) // a reader that begins now is not behind the history
}

var _ binding.Tracker = (*View)(nil)

// LinksChanged grows whenever a query's link-address may select other links than before. It counts on this node alone, but goes on
// when a snapshot has taken the store's place.
func (v *View) LinksChanged() uint64 { return v.linksChanged }

// At fills out with the IPv6 client, ends included, that has an entry with exactly the change m. It allocates nothing but what out
// has too little room for.
func (v *View) At(m binding.Mark, out *binding.Client) bool {
	c := Cursor{st: v.state}
	p := &c.path
	if !p.seek(v.clients.root, v.clients.height, &key{place: m.Place}) {
		return false
	}
	for p.settle() && p.place() == m.Place && p.record().family() == binding.IPv6 {
		first := *p
		duid := p.record().duid()
		has := false
		for ok := true; ok && p.isAt(p.i, m.Place, duid); ok = p.next() {
			has = has || p.record().has(m.Change)
		}
		if has {
			c.path = first
			c.take(out)
			return true
		}
	}
	return false
}

// has reports whether an entry of the client's record in the store was changed last by the change.
func (r record) has(change uint64) bool {
	for e := range r.all {
		if e.mark() == change {
			return true
		}
	}
	return false
}

// Since fills c with those entries of the client c.DUID, at the place of m, that changed after m; with all entries if m.Change is 0. It
// reads only pages of the store in which something has changed since: each change gives an entry of the client a new mark, except the
// removal of an old end. alone is false if another client at the same place was seen.
func (v *View) Since(m binding.Mark, c *binding.Client) (alone bool) {
	w := Cursor{st: v.state}
	p := &w.path
	c.Link, c.Entries, alone = placeLink(m.Place), c.Entries[:0], true
	for ok := p.seek(v.clients.root, v.clients.height, &key{place: m.Place}); ok; ok = p.nextPage() {
		n, at := p.nodes[p.depth-1], p.at[p.depth-1]
		if at > 0 && n.place[at] > m.Place || at == 0 && p.page.place(0) > m.Place { // a node's first bound may be too high
			break
		}
		if n.newest[at] <= m.Change {
			continue
		}
		for ; p.i < p.page.count() && p.place() == m.Place; p.i++ {
			if r := p.record(); !r.isOf(c.DUID) || r.family() != binding.IPv6 {
				alone = false
			} else if before := len(c.Entries); m.Change == 0 {
				w.unpack(r, c)
			} else if _, newest := r.bounds(0); newest > m.Change {
				w.unpack(r, c)
				changed := slices.DeleteFunc(c.Entries[before:], func(e binding.Entry) bool { return e.Change <= m.Change })
				c.Entries = c.Entries[:before+len(changed)]
			}
		}
	}
	return alone
}

// Keeps reports whether an end of the client c.DUID at the place, from an earlier view, is still in the store.
func (v *View) Keeps(place uint64, c *binding.Client, end *binding.Entry) bool {
	var p path
	o := order{kind: end.Kind, octets: end.Prefix.Addr().As16(), bits: uint8(end.Prefix.Bits()), mark: end.Change}
	return p.locate(v.clients.root, v.clients.height, place, c.DUID, &o) && p.record().has(end.Change)
}

// Oldest appends to dst, up to its capacity, marks behind the number after: that of every end that is kept, and the newest of what every
// client has in force behind each relay chain; the oldest of all these, in order. None appended means that there is none.
//
// There is no index in the order of changes, so it walks over every page in which something changed behind after, whatever the
// capacity: a reader that catches up from far should ask for many thousands at once.
func (v *View) Oldest(after uint64, dst []binding.Mark) []binding.Mark {
	from := len(dst)
	o := oldest{after: after, marks: dst[from:from:cap(dst)]}
	if cap(o.marks) == 0 {
		return dst
	}
	var p path
	for ok := p.seek(v.clients.root, v.clients.height, &key{}); ok; {
		if p.page.newest() <= after {
			ok = p.nextChanged(after)
			continue
		}
		prefetch.Octets(p.following())
		for i := range p.page.count() {
			if r := p.page.record(i); r.family() == binding.IPv6 {
				o.look(p.page.place(i), r)
			}
		}
		ok = p.nextPage()
	}
	o.client()
	slices.SortFunc(o.marks, func(x, y binding.Mark) int { return cmp.Compare(x.Change, y.Change) })
	return dst[:from+len(o.marks)]
}

// oldest gathers the oldest marks. When they are as many as there is room for they are a heap, the newest on top.
type oldest struct {
	after uint64
	marks []binding.Mark
	place uint64 // of the client that was looked at last
	duid  []byte
	chain []byte // of its binding in force that was looked at last
	live  uint64 // the newest mark of those with that chain, since another was met
}

// look takes the marks of changes in a client's record in the store. A client's records come one behind the other.
func (o *oldest) look(lh uint64, r record) {
	if duid := r.duid(); lh != o.place || !bytes.Equal(duid, o.duid) {
		o.client()
		o.place, o.duid, o.chain = lh, duid, nil
	}
	last := -1 // number of o.chain in this record, if it is known
	for e := range r.all {
		if e.state() != binding.Active {
			o.add(e.mark())
			continue
		}
		if n := int(e[2]); n != last {
			last = n
			if chain := r.text(e[2]); !bytes.Equal(chain, o.chain) {
				o.client()
				o.chain = chain
			}
		}
		o.live = max(o.live, e.mark())
	}
}

// client takes the newest mark behind a relay chain of the client. A chain that comes again behind another gives more than one, which
// does no harm: at the older ones there is nothing to be told.
func (o *oldest) client() {
	if o.live > 0 {
		o.add(o.live)
	}
	o.live = 0
}

// add takes the mark of a change of the present client, if it is one of the oldest behind after.
func (o *oldest) add(change uint64) {
	if change <= o.after {
		return
	}
	m := binding.Mark{Change: change, Place: o.place}
	switch n := len(o.marks); {
	case n < cap(o.marks):
		o.marks = append(o.marks, m)
		if n+1 == cap(o.marks) {
			for i := n / 2; i >= 0; i-- {
				o.sink(i)
			}
		}
	case change < o.marks[0].Change:
		o.marks[0] = m
		o.sink(0)
	}
}

// sink moves the i-th of the marks gathered from the store's changes down to where none newer is below it.
func (o *oldest) sink(i int) {
	for {
		top := i
		for child := 2*i + 1; child <= 2*i+2 && child < len(o.marks); child++ {
			if o.marks[child].Change > o.marks[top].Change {
				top = child
			}
		}
		if top == i {
			return
		}
		o.marks[i], o.marks[top] = o.marks[top], o.marks[i]
		i = top
	}
}
