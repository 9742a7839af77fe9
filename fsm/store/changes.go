package store

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/prefetch"
)

// Changes iterates over the IPv6 clients that have changed after a given change. The clients are sorted as in answers: by link, then by
// client. Changes is used for the catch-up phase of active leasequery (RFC 7653 8.4), and for bulk queries with a time range. Each client
// is returned with all its entries, including ended ones, even if the client has no active binding. Pages of the store without changes are
// skipped.
//
// The clients are not in the order of their changes. So a reader that is interrupted must start again from the same change number.
type Changes struct {
	cursor Cursor
	after  uint64
	newest uint64
	begun  bool
}

// Changes returns an iterator over the clients that have a change with a higher number than the argument. The argument 0 selects all
// clients. Change numbers grow in the order of the log. ChangeAt converts a time to a change number.
func (v *View) Changes(after uint64) *Changes {
	return &Changes{cursor: Cursor{st: v.state}, after: after}
}

// ChangeAt converts the cluster time t to a change number for View.Changes. All changes made at t or later have a higher number than the
// result. No earlier change has a higher number.
func ChangeAt(t binding.Time) uint64 {
	return binding.ChangesFrom(t)
}

// Newest returns the highest change number of the current client: the client from the last call of Next.
func (c *Changes) Newest() uint64 { return c.newest }

// Next stores the next changed client in *out. It returns false if there are no more clients.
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

// nextChanged moves p to the first record of the next page that may have a change with a number above after.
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

// BeginHistory restarts the change history at the time t, or at the store's clock if the clock is later. The clock and the change numbers
// continue from that time. A reader that asks for earlier changes learns that they are not available (RFC 7653 8.4.1).
//
// Call BeginHistory if the store has lost changes, and readers may already have seen those changes. No log entry ever causes this call.
func (s *Store) BeginHistory(t binding.Time) {
	s.begin(s.index, t)
	defer s.mu.Unlock()
	s.historySince = max(s.historySince, s.clock)
	s.mark = max(s.mark, ChangeAt(s.historySince)) // a reader that begins now is not behind the history
}

var _ binding.Tracker = (*View)(nil)

// LinksChanged returns a counter of the changes after which the link-address of a query may select different links. The counter is local to
// this node, and keeps growing when the store is restored from a snapshot.
func (v *View) LinksChanged() uint64 { return v.linksChanged }

// Reselected returns when a link definition last made a link-address select or no longer select a link with clients. It is the same on
// every node. It is 0 if that has not happened since format level 10 began.
func (v *View) Reselected() binding.Time { return v.reselected }

// LinkOf returns the link on which a change was made.
func (v *View) LinkOf(m binding.Mark) binding.LinkID { return placeLink(m.Place) }

// At finds the IPv6 entry whose last change is m, and stores that entry's client in *out, including the client's ended bindings. At returns
// false if there is no such entry. It allocates only if the slices in *out are too small.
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

// Since reads one client, which is identified by c.DUID and by the store position m.Place. It stores in *c the client's entries that
// changed after m, or all entries if m.Change is 0. The result is false if the method also saw another client at that position;
// *c is complete in either case.
//
// The method reads only the pages that have changed after m, which is enough because every change gives the entry a new change number.
// Pruning an old ended binding gives no number, so the method does not report it.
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

// Keeps reports whether this view still contains the ended binding *end, which the caller has read from an earlier view. c.DUID and the
// argument place (see binding.Mark.Place) identify the client.
func (v *View) Keeps(place uint64, c *binding.Client, end *binding.Entry) bool {
	var p path
	o := order{kind: end.Kind, octets: end.Prefix.Addr().As16(), bits: uint8(end.Prefix.Bits()), mark: end.Change}
	return p.locate(v.clients.root, v.clients.height, place, c.DUID, &o) && p.record().has(end.Change)
}

// Oldest appends to dst the changes with a number > after, oldest first, until dst is at its capacity. An ended binding is one change.
// A client's active bindings that came through the same relays share one change: the newest. If Oldest appends nothing, there are no such changes.
//
// The store has no index by change number. So Oldest reads every page with a newer change, regardless of the capacity of dst. A reader that
// is far behind should ask for many thousands of changes in one call.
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

// oldest collects the oldest marks. When the slice is full, it becomes a heap with the newest mark on top.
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

// client adds the newest mark of the current client and relay chain. If a chain appears again after another chain, it gets several marks.
// This does no harm: the older marks lead to no message.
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

// sink moves the i-th mark down the heap until no newer mark is below it.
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
