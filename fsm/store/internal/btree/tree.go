package btree

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// Tree is a B+-tree of records. The writer changes it through a Path. A reader needs only a TreeRoot and a Pin.
type Tree struct {
	Root    *Inner
	Height  int // levels of inner nodes, at least 1
	History binding.Time
	Epochs  *Epochs
	scratch []byte // as large as the largest page
	items   []Item // scratch buffer of spread
	old     []Page // scratch buffer of spread
	copied  []byte // scratch buffer of spread
}

const largestPage = 1<<16 - 1

// NewTree returns an empty tree of records.
func NewTree(e *Epochs) *Tree {
	return &Tree{Root: e.newInner(), Height: 1, Epochs: e, scratch: make([]byte, largestPage)}
}

// Path is a position in a tree: the way down, a page, and a record in it.
type Path struct {
	Nodes [maxDepth]*Inner
	At    [maxDepth]int
	Depth int // levels of inner nodes
	Page  Page
	Slot  int // may be one behind the page's last record
}

// Seek moves p to the page whose range contains k, and there to the first record that is not less than k. p.Slot may be one past the last
// record. It returns false if the tree is empty.
func (p *Path) Seek(root *Inner, height int, k *record.Key) bool {
	p.Depth = height
	n := root
	if n.N == 0 {
		p.Page = nil
		return false
	}
	for d := range height {
		i := n.Find(k)
		p.Nodes[d], p.At[d] = n, i
		if d == height-1 {
			p.Page = n.Pages[i]
			break
		}
		n = n.kids[i]
	}
	p.Slot = p.Page.lower(k)
	return true
}

// Settle moves p to the next page if it is past the last record of its page. It returns false at the end of the tree.
func (p *Path) Settle() bool {
	for p.Page != nil && p.Slot >= p.Page.Count() {
		if !p.NextPage() {
			return false
		}
	}
	return p.Page != nil
}

// NextPage moves p to the first record of the next page. It returns false at the end of the tree.
func (p *Path) NextPage() bool {
	d := p.Depth - 1
	for d >= 0 && p.At[d]+1 >= p.Nodes[d].N {
		d--
	}
	if d < 0 {
		p.Page = nil
		return false
	}
	p.At[d]++
	for ; d < p.Depth-1; d++ {
		p.Nodes[d+1], p.At[d+1] = p.Nodes[d].kids[p.At[d]], 0
	}
	p.Page, p.Slot = p.Nodes[d].Pages[p.At[d]], 0
	return true
}

// Following returns the next page, for prefetching. It returns nil if that page has another parent node.
func (p *Path) Following() Page {
	if n, i := p.Nodes[p.Depth-1], p.At[p.Depth-1]+1; i < n.N {
		return n.Pages[i]
	}
	return nil
}

// Next moves p to the next record. It returns false at the end of the tree.
func (p *Path) Next() bool {
	p.Slot++
	return p.Settle()
}

// Record returns the record at which the path is.
func (p *Path) Record() record.Record { return p.Page.Record(p.Slot) }

// Place returns the place of the record at which the path is.
func (p *Path) Place() uint64 { return p.Page.Place(p.Slot) }

// Seek is Path.Seek from the tree's current root.
func (t *Tree) Seek(p *Path, k *record.Key) bool { return p.Seek(t.Root, t.Height, k) }

// MakeWritable makes the page and the nodes on the path writable, by copying those that a view shares.
func (t *Tree) MakeWritable(p *Path) {
	for d := range p.Depth {
		n := p.Nodes[d]
		if !t.Epochs.shared(n.epoch) {
			continue
		}
		c := t.Epochs.newInner()
		c.copyFrom(n)
		if d == 0 {
			t.Root = c
		} else {
			p.Nodes[d-1].kids[p.At[d-1]] = c
		}
		p.Nodes[d] = c
		t.Epochs.dropInner(n)
	}
	if q := p.Page; q != nil && t.Epochs.shared(q.epoch()) {
		c := t.Epochs.newPage(len(q))
		copy(c, q)
		c.setEpoch(t.Epochs.now)
		p.Page = c
		p.Nodes[p.Depth-1].Pages[p.At[p.Depth-1]] = c
		t.Epochs.dropPage(q)
	}
}

// NoteBounds widens the bounds on a writable path to include a record's due time and newest change.
func (t *Tree) NoteBounds(p *Path, due binding.Time, newest uint64) {
	if due < p.Page.Due() {
		p.Page.setDue(due)
	}
	if newest > p.Page.Newest() {
		p.Page.setNewest(newest)
	}
	for d := p.Depth - 1; d >= 0; d-- {
		n, i := p.Nodes[d], p.At[d]
		if due >= n.due[i] && newest <= n.Newest[i] {
			return
		}
		n.due[i], n.Newest[i] = min(n.due[i], due), max(n.Newest[i], newest)
	}
}

// Tighten recomputes the exact bounds on a writable path.
func (t *Tree) Tighten(p *Path) {
	due, newest := p.Page.bounds(t.History)
	p.Page.setDue(due)
	p.Page.setNewest(newest)
	for d := p.Depth - 1; d >= 0; d-- {
		n, i := p.Nodes[d], p.At[d]
		n.due[i], n.Newest[i] = due, newest
		due, newest = n.bounds()
	}
}

// Insert inserts a record at p, which Seek has positioned for its key. It returns false if the page had no room; p is then invalid.
func (t *Tree) Insert(p *Path, place uint64, rec record.Record) bool {
	due, newest := rec.Bounds(t.History)
	if p.Page == nil {
		t.addPage(t.PageOf([]Item{{place, rec}}), nil)
		return false
	}
	t.MakeWritable(p)
	if fits(len(rec)) && len(p.Page) == pageSize && p.Page.insert(p.Slot, place, rec, t.scratch) {
		t.NoteBounds(p, due, newest)
		return true
	}
	t.spread(p, Item{place, rec}, false)
	return false
}

// Replace replaces the record at p with rec, which must keep the sort order. It returns false if the page had no room; p is then invalid.
func (t *Tree) Replace(p *Path, rec record.Record) bool {
	t.MakeWritable(p)
	if (len(p.Page) == pageSize || !fits(len(rec))) && p.Page.replace(p.Slot, rec, t.scratch) {
		due, newest := rec.Bounds(t.History)
		t.NoteBounds(p, due, newest)
		return true
	}
	t.spread(p, Item{p.Place(), rec}, true)
	return false
}

// Remove removes the record at p. p is invalid afterwards.
func (t *Tree) Remove(p *Path) {
	t.MakeWritable(p)
	p.Page.remove(p.Slot)
	switch {
	case p.Page.Count() == 0:
		t.Epochs.dropPage(p.Page)
		t.removeChild(p, p.Depth-1)
	case len(p.Page) == pageSize && p.Page.used() < pageSize/4:
		t.joinPage(p)
	}
}

// TreeRoot is all that a reader needs of a tree of records.
type TreeRoot struct {
	Root   *Inner
	Height int
}

// Locate moves p to the client's record that holds, or should take, an entry with the order o, and returns true. If there is no such
// record, it moves p to the insert position and returns false.
func (p *Path) Locate(root *Inner, height int, place uint64, duid []byte, o *record.Order) bool {
	k := record.Key{Place: place, DUID: duid, Order: o}
	if !p.Seek(root, height, &k) {
		return false
	}
	here := p.IsAt(p.Slot, place, duid)
	if here && p.Record().Compare(&k) == 0 {
		return true
	}
	if p.IsAt(p.Slot-1, place, duid) {
		p.Slot--
		return true
	}
	return here
}

// IsAt reports whether the i-th record of p's page belongs to the client.
func (p *Path) IsAt(i int, place uint64, duid []byte) bool {
	return i >= 0 && i < p.Page.Count() && p.Page.Place(i) == place && p.Page.Record(i).IsOf(duid)
}

// Alone reports whether the record at p is certainly the only one at its place in the store.
func (p *Path) Alone() bool {
	place := p.Place()
	if p.Slot+1 < p.Page.Count() {
		return p.Page.Place(p.Slot+1) != place
	}
	return p.EndsWith(place)
}

// EndsWith reports whether later pages certainly have no record at the place.
func (p *Path) EndsWith(place uint64) bool {
	n, i := p.Nodes[p.Depth-1], p.At[p.Depth-1]+1
	return i < n.N && n.Place[i] > place
}
