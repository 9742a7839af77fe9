package store

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/btree"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/internal/prefetch"
)

// ChangeAt converts the cluster time t to a change number. Changes made at t or later have a higher number than the result. Changes made before t have at
// most that number.
func ChangeAt(t binding.Time) uint64 {
	return binding.ChangesFrom(t)
}

var _ binding.History = (*View)(nil)

// LinksChanged returns a counter of the changes after which the link-address of a query may select different links. The counter is local to
// this node, and keeps growing when the store is restored from a snapshot.
func (v *View) LinksChanged() uint64 { return v.linksChanged }

// Reselected returns when an IPv6 link-address last started or stopped selecting a link because a link definition changed. Links without clients are ignored.
// The time is the same on every node. It is 0 if that has never happened.
func (v *View) Reselected() binding.Time { return v.reselected }

// LinkOf returns the link on which a change was made.
func (v *View) LinkOf(m binding.Mark) binding.LinkID { return record.LinkOf(m.Place) }

// At finds the IPv6 entry whose last change is m, and stores that entry's client in *out, including the client's ended bindings. At returns
// false if there is no such entry. It allocates only if the slices in *out are too small.
func (v *View) At(m binding.Mark, out *binding.Client) bool {
	c := Cursor{st: v.state}
	p := &c.path
	if !p.Seek(v.table.Clients.Root, v.table.Clients.Height, &record.Key{Place: m.Place}) {
		return false
	}
	for p.Settle() && p.Place() == m.Place && p.Record().Family() == binding.IPv6 {
		first := *p
		duid := p.Record().DUID()
		has := false
		for ok := true; ok && p.IsAt(p.Slot, m.Place, duid); ok = p.Next() {
			has = has || p.Record().HasChange(m.Change)
		}
		if has {
			c.path = first
			c.take(out)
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
	c.Link, c.Entries, alone = record.LinkOf(m.Place), c.Entries[:0], true
	for ok := p.Seek(v.table.Clients.Root, v.table.Clients.Height, &record.Key{Place: m.Place}); ok; ok = p.NextPage() {
		n, at := p.Nodes[p.Depth-1], p.At[p.Depth-1]
		if at > 0 && n.Place[at] > m.Place || at == 0 && p.Page.Place(0) > m.Place { // a node's first bound may be too high
			break
		}
		if n.Newest[at] <= m.Change {
			continue
		}
		for ; p.Slot < p.Page.Count() && p.Place() == m.Place; p.Slot++ {
			if r := p.Record(); !r.IsOf(c.DUID) || r.Family() != binding.IPv6 {
				alone = false
			} else if before := len(c.Entries); m.Change == 0 {
				w.unpack(r, c)
			} else if _, newest := r.Bounds(0); newest > m.Change {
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
	var p btree.Path
	o := record.Order{Kind: end.Kind, Octets: end.Prefix.Addr().As16(), Bits: uint8(end.Prefix.Bits()), Change: end.Change}
	return p.Locate(v.table.Clients.Root, v.table.Clients.Height, place, c.DUID, &o) && p.Record().HasChange(end.Change)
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
	var p btree.Path
	for ok := p.Seek(v.table.Clients.Root, v.table.Clients.Height, &record.Key{}); ok; {
		if p.Page.Newest() <= after {
			ok = p.NextChanged(after)
			continue
		}
		prefetch.Octets(p.Following())
		for i := range p.Page.Count() {
			if r := p.Page.Record(i); r.Family() == binding.IPv6 {
				o.look(p.Page.Place(i), r)
			}
		}
		ok = p.NextPage()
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
	live  uint64 // the newest change in the current run of active bindings with that chain
}

// look collects the marks of a record. The records of one client must come in a row.
func (o *oldest) look(place uint64, r record.Record) {
	if duid := r.DUID(); place != o.place || !bytes.Equal(duid, o.duid) {
		o.client()
		o.place, o.duid, o.chain = place, duid, nil
	}
	last := -1 // number of o.chain in this record, if it is known
	for e := range r.All {
		if e.State() != binding.Active {
			o.add(e.Change())
			continue
		}
		if n := int(e[2]); n != last {
			last = n
			if chain := r.Text(e[2]); !bytes.Equal(chain, o.chain) {
				o.client()
				o.chain = chain
			}
		}
		o.live = max(o.live, e.Change())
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

// add keeps a change of the current client, if it is among the oldest that are newer than o.after.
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
