package store

import (
	"bytes"
	"math/bits"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

const (
	fan        = 64
	maxDepth   = 12 // of inner nodes above the pages
	innerBytes = 40 + fan*56
)

// inner is a tree node above pages or other inner nodes. For each child it stores three bounds: the lowest key, the earliest due time, and
// the newest change.
type inner struct {
	epoch  uint64
	n      int
	rests  []rest // further parts of the lower bounds; nil if the places alone separate the children
	place  [fan]uint64
	due    [fan]binding.Time
	newest [fan]uint64
	kids   [fan]*inner
	pages  [fan]page
}

// rest is the part of a lower bound after the place. It is needed if one place spans several pages.
type rest struct {
	duid  string
	order *order
}

// child is one child of an inner node.
type child struct {
	place  uint64
	rest   rest
	due    binding.Time
	newest uint64
	kid    *inner
	page   page
}

// after reports whether the lower bound of the i-th child of this node, in the tree of records, lies behind k.
func (n *inner) after(i int, k *key) bool {
	if n.place[i] != k.place || n.rests == nil {
		return n.place[i] > k.place
	}
	r := &n.rests[i]
	if c := bytes.Compare([]byte(r.duid), k.duid); c != 0 {
		return c > 0
	}
	switch {
	case r.order == nil:
		return false
	case k.order == nil:
		return true
	}
	return r.order.compare(k.order) > 0
}

// find is the child of this node, in the tree of records, in whose range the key k lies.
func (n *inner) find(k *key) int {
	if n.rests == nil {
		return n.findPlace(k.place)
	}
	lo, hi := 1, n.n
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

// findPlace is find for nodes whose children can be told apart by their places alone. It has no branches that depend on the places;
// lowerPair says why.
func (n *inner) findPlace(lh uint64) int {
	from := 1
	for left := n.n - 1; left > 0; left >>= 1 {
		half := left - left>>1
		_, behind := bits.Sub64(lh, n.place[(from+half-1)%fan], 0)
		from += half & (int(behind) - 1)
	}
	return from - 1
}

// bounds is the earliest due and the newest change of the records below n.
func (n *inner) bounds() (due binding.Time, newest uint64) {
	due = never
	for i := range n.n {
		due, newest = min(due, n.due[i]), max(newest, n.newest[i])
	}
	return due, newest
}

func (n *inner) get(i int) child {
	c := child{place: n.place[i], due: n.due[i], newest: n.newest[i], kid: n.kids[i], page: n.pages[i]}
	if n.rests != nil {
		c.rest = n.rests[i]
	}
	return c
}

func (n *inner) set(i int, c child) {
	n.place[i], n.due[i], n.newest[i], n.kids[i], n.pages[i] = c.place, c.due, c.newest, c.kid, c.page
	n.setRest(i, c.rest)
}

func (n *inner) setRest(i int, r rest) {
	if n.rests == nil {
		if r.duid == "" {
			return
		}
		n.rests = make([]rest, fan)
	}
	n.rests[i] = r
}

// insert puts c before the i-th child of this node, in the tree of records; there must be room.
func (n *inner) insert(i int, c child) {
	copy(n.place[i+1:], n.place[i:n.n])
	copy(n.due[i+1:], n.due[i:n.n])
	copy(n.newest[i+1:], n.newest[i:n.n])
	copy(n.kids[i+1:], n.kids[i:n.n])
	copy(n.pages[i+1:], n.pages[i:n.n])
	if n.rests != nil {
		copy(n.rests[i+1:], n.rests[i:n.n])
	}
	n.n++
	n.set(i, c)
}

// remove takes the i-th child out of this node, in the tree of records.
func (n *inner) remove(i int) {
	copy(n.place[i:], n.place[i+1:n.n])
	copy(n.due[i:], n.due[i+1:n.n])
	copy(n.newest[i:], n.newest[i+1:n.n])
	copy(n.kids[i:], n.kids[i+1:n.n])
	copy(n.pages[i:], n.pages[i+1:n.n])
	if n.rests != nil {
		copy(n.rests[i:], n.rests[i+1:n.n])
	}
	n.n--
	n.clear(n.n)
}

// clear forgets the page or node that is the i-th child.
func (n *inner) clear(i int) {
	n.kids[i], n.pages[i] = nil, nil
	if n.rests != nil {
		n.rests[i] = rest{}
	}
}

// moveTail moves the children from the i-th on to the end of another node of the tree of records.
func (n *inner) moveTail(i int, to *inner) {
	for j := i; j < n.n; j++ {
		to.n++
		to.set(to.n-1, n.get(j))
		n.clear(j)
	}
	n.n = i
}

// copyFrom makes n, a fresh node of the tree of records, the same as old.
func (n *inner) copyFrom(old *inner) {
	epoch := n.epoch
	*n = *old
	n.epoch = epoch
	n.rests = slices.Clone(old.rests)
}

// removeChild takes the page or node that p passes at depth d out of the tree of records. Everything along p is owned; p is no longer
// valid.
func (t *tree) removeChild(p *path, d int) {
	n := p.nodes[d]
	n.remove(p.at[d])
	if d == 0 {
		for t.height > 1 && t.root.n == 1 {
			old := t.root
			t.root = old.kids[0]
			t.height--
			t.epochs.dropInner(old)
		}
		if t.root.n == 0 {
			t.height = 1
		}
		return
	}
	if n.n == 0 {
		t.epochs.dropInner(n)
		t.removeChild(p, d-1)
		return
	}
	for e := d; e > 0; e-- { // up to the root: an old bound would lead seekDue down to a node with nothing due, and it cannot go back
		up, i := p.nodes[e-1], p.at[e-1]
		up.due[i], up.newest[i] = p.nodes[e].bounds()
	}
	if n.n < fan/4 {
		t.joinInner(p, d)
	}
}

// joinInner moves the children of a thinly filled node and of a neighbour together, in the tree of records.
func (t *tree) joinInner(p *path, d int) {
	up, i := p.nodes[d-1], p.at[d-1]
	if i+1 == up.n {
		i--
	}
	if i < 0 || up.kids[i].n+up.kids[i+1].n > fan*3/4 {
		return
	}
	for j := i; j <= i+1; j++ {
		if n := up.kids[j]; t.epochs.shared(n.epoch) {
			c := t.epochs.newInner()
			c.copyFrom(n)
			up.kids[j] = c
			t.epochs.dropInner(n)
		}
	}
	left, right := up.kids[i], up.kids[i+1]
	edge := left.n
	bound := up.get(i + 1)
	right.moveTail(0, left)
	left.place[edge] = bound.place
	left.setRest(edge, bound.rest)
	if bound.rest.duid == "" && left.rests != nil {
		left.rests[edge] = rest{}
	}
	up.due[i], up.newest[i] = left.bounds()
	t.epochs.dropInner(right)
	p.at[d-1] = i + 1
	t.removeChild(p, d-1)
}
