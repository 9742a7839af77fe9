package btree

import (
	"bytes"
	"math/bits"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

const (
	fan        = 64
	maxDepth   = 12 // of inner nodes above the pages
	innerBytes = 40 + fan*56
)

// Inner is a tree node above pages or other inner nodes. For each child it stores three bounds: the lowest key, the earliest due time, and
// the newest change.
type Inner struct {
	epoch  uint64
	N      int
	rests  []rest // further parts of the lower bounds; nil if the places alone separate the children
	Place  [fan]uint64
	due    [fan]binding.Time
	Newest [fan]uint64
	kids   [fan]*Inner
	Pages  [fan]Page
}

// rest is the part of a lower bound after the place. It is needed if one place spans several pages.
type rest struct {
	duid  string
	order *record.Order
}

// Child is one child of an inner node.
type Child struct {
	Place  uint64
	Rest   rest
	Due    binding.Time
	Newest uint64
	kid    *Inner
	Page   Page
}

// after reports whether the lower bound of the i-th child is greater than k.
func (n *Inner) after(i int, k *record.Key) bool {
	if n.Place[i] != k.Place || n.rests == nil {
		return n.Place[i] > k.Place
	}
	r := &n.rests[i]
	if c := bytes.Compare([]byte(r.duid), k.DUID); c != 0 {
		return c > 0
	}
	switch {
	case r.order == nil:
		return false
	case k.Order == nil:
		return true
	}
	return r.order.Compare(k.Order) > 0
}

// Find returns the number of the child whose range contains k.
func (n *Inner) Find(k *record.Key) int {
	if n.rests == nil {
		return n.findPlace(k.Place)
	}
	lo, hi := 1, n.N
	for lo < hi {
		mid := int(uint(lo+hi) >> 1)
		if n.after(mid, k) {
			hi = mid
		} else {
			lo = mid + 1
		}
	}
	return lo - 1
}

// findPlace is Find for nodes whose children can be told apart by their places alone. It has no branches that depend on the places;
// lowerPair says why.
func (n *Inner) findPlace(place uint64) int {
	from := 1
	for left := n.N - 1; left > 0; left >>= 1 {
		half := left - left>>1
		_, behind := bits.Sub64(place, n.Place[(from+half-1)%fan], 0)
		from += half & (int(behind) - 1)
	}
	return from - 1
}

// bounds returns the earliest due time and the newest change below n.
func (n *Inner) bounds() (due binding.Time, newest uint64) {
	due = record.Never
	for i := range n.N {
		due, newest = min(due, n.due[i]), max(newest, n.Newest[i])
	}
	return due, newest
}

func (n *Inner) get(i int) Child {
	c := Child{Place: n.Place[i], Due: n.due[i], Newest: n.Newest[i], kid: n.kids[i], Page: n.Pages[i]}
	if n.rests != nil {
		c.Rest = n.rests[i]
	}
	return c
}

func (n *Inner) set(i int, c Child) {
	n.Place[i], n.due[i], n.Newest[i], n.kids[i], n.Pages[i] = c.Place, c.Due, c.Newest, c.kid, c.Page
	n.setRest(i, c.Rest)
}

func (n *Inner) setRest(i int, r rest) {
	if n.rests == nil {
		if r.duid == "" {
			return
		}
		n.rests = make([]rest, fan)
	}
	n.rests[i] = r
}

// insert puts c before the i-th child. The node must have room.
func (n *Inner) insert(i int, c Child) {
	copy(n.Place[i+1:], n.Place[i:n.N])
	copy(n.due[i+1:], n.due[i:n.N])
	copy(n.Newest[i+1:], n.Newest[i:n.N])
	copy(n.kids[i+1:], n.kids[i:n.N])
	copy(n.Pages[i+1:], n.Pages[i:n.N])
	if n.rests != nil {
		copy(n.rests[i+1:], n.rests[i:n.N])
	}
	n.N++
	n.set(i, c)
}

// remove removes the i-th child.
func (n *Inner) remove(i int) {
	copy(n.Place[i:], n.Place[i+1:n.N])
	copy(n.due[i:], n.due[i+1:n.N])
	copy(n.Newest[i:], n.Newest[i+1:n.N])
	copy(n.kids[i:], n.kids[i+1:n.N])
	copy(n.Pages[i:], n.Pages[i+1:n.N])
	if n.rests != nil {
		copy(n.rests[i:], n.rests[i+1:n.N])
	}
	n.N--
	n.clear(n.N)
}

// clear forgets the page or node that is the i-th child.
func (n *Inner) clear(i int) {
	n.kids[i], n.Pages[i] = nil, nil
	if n.rests != nil {
		n.rests[i] = rest{}
	}
}

// moveTail moves the i-th child and all later ones to the end of another node.
func (n *Inner) moveTail(i int, to *Inner) {
	for j := i; j < n.N; j++ {
		to.N++
		to.set(to.N-1, n.get(j))
		n.clear(j)
	}
	n.N = i
}

// copyFrom makes n a copy of old. n keeps its own epoch.
func (n *Inner) copyFrom(old *Inner) {
	epoch := n.epoch
	*n = *old
	n.epoch = epoch
	n.rests = slices.Clone(old.rests)
}

// removeChild removes p's child at depth d. The path must be writable, and is invalid afterwards.
func (t *Tree) removeChild(p *Path, d int) {
	n := p.Nodes[d]
	n.remove(p.At[d])
	if d == 0 {
		for t.Height > 1 && t.Root.N == 1 {
			old := t.Root
			t.Root = old.kids[0]
			t.Height--
			t.Epochs.dropInner(old)
		}
		if t.Root.N == 0 {
			t.Height = 1
		}
		return
	}
	if n.N == 0 {
		t.Epochs.dropInner(n)
		t.removeChild(p, d-1)
		return
	}
	for e := d; e > 0; e-- { // up to the root: an old bound would lead SeekDue down to a node with nothing due, and it cannot go back
		up, i := p.Nodes[e-1], p.At[e-1]
		up.due[i], up.Newest[i] = p.Nodes[e].bounds()
	}
	if n.N < fan/4 {
		t.joinInner(p, d)
	}
}

// joinInner merges p's nearly empty node at depth d with a neighbour, if both fit well into one.
func (t *Tree) joinInner(p *Path, d int) {
	up, i := p.Nodes[d-1], p.At[d-1]
	if i+1 == up.N {
		i--
	}
	if i < 0 || up.kids[i].N+up.kids[i+1].N > fan*3/4 {
		return
	}
	for j := i; j <= i+1; j++ {
		if n := up.kids[j]; t.Epochs.shared(n.epoch) {
			c := t.Epochs.newInner()
			c.copyFrom(n)
			up.kids[j] = c
			t.Epochs.dropInner(n)
		}
	}
	left, right := up.kids[i], up.kids[i+1]
	edge := left.N
	bound := up.get(i + 1)
	right.moveTail(0, left)
	left.Place[edge] = bound.Place
	left.setRest(edge, bound.Rest)
	if bound.Rest.duid == "" && left.rests != nil {
		left.rests[edge] = rest{}
	}
	up.due[i], up.Newest[i] = left.bounds()
	t.Epochs.dropInner(right)
	p.At[d-1] = i + 1
	t.removeChild(p, d-1)
}
