package btree

import (
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/internal/hugepages"
	"github.com/leasehold/leasehold/internal/slab"
)

// Epochs implements copy-on-write for the trees. A new epoch begins whenever a view of a new state is taken. Each node records the epoch in
// which it was created, and is visible to the views of that epoch and later ones. So a write may change a node in place if the node is
// newer than the newest open view; otherwise it must copy the node. The replaced node goes to that view's list, and is reused once no view
// can see it.
type Epochs struct {
	now    uint64 // the epoch of nodes made now
	pinned uint64 // the epoch of the newest view held, 0 for none
	pins   []*Pin // the views held, oldest first

	free nodes // nodes that nobody sees, to be used again
	*memory
}

// memory has the pools for new pages and leaves. A million bindings need about a hundred thousand of these.
type memory struct {
	pages  slab.Pool[[pageSize]byte]
	leaves slab.Pool[pairLeaf]
	Huge   *hugepages.Pages // while the store is restored
}

// Pin keeps one state alive for its views. All views of the same state share one pin.
type Pin struct {
	epoch   uint64
	Refs    atomic.Int64
	Bytes   atomic.Int64 // of the nodes in retired
	retired nodes        // nodes replaced since; visible to this state, but to no newer one

	Newer atomic.Pointer[Pin] // the next newer pin; for readers, which cannot access Epochs.pins
}

// nodes holds unused nodes, by type.
type nodes struct {
	pages  []Page
	inners []*Inner
	leaves []*pairLeaf
	pairs  []*pairInner
}

// maxFree is the maximum number of nodes of each type that are kept for reuse. Further nodes go back to their pool, or to the garbage
// collector.
const maxFree = 4096

// NewEpochs returns the epochs for the trees of one table.
func NewEpochs() Epochs { return Epochs{now: 1, memory: &memory{}} }

// shared reports whether a view may see a node that was made in the given epoch. Such a node must not be changed.
func (e *Epochs) shared(epoch uint64) bool { return epoch <= e.pinned }

// PinNow pins the current state for a new view, and begins a new epoch.
func (e *Epochs) PinNow() *Pin {
	p := &Pin{epoch: e.now}
	if n := len(e.pins); n > 0 {
		e.pins[n-1].Newer.Store(p)
	}
	e.pins = append(e.pins, p)
	e.pinned = e.now
	e.now++
	return p
}

// Collect reclaims the pages and nodes of released views. Those that an older view can still see pass to that view.
func (e *Epochs) Collect() {
	for i := len(e.pins) - 1; i >= 0; i-- {
		p := e.pins[i]
		if p.Refs.Load() > 0 {
			continue
		}
		if i > 0 {
			e.pins[i-1].Newer.Store(p.Newer.Load())
			e.handDown(&p.retired, e.pins[i-1])
		} else {
			e.takeBack(&p.retired)
		}
		e.pins = append(e.pins[:i], e.pins[i+1:]...)
	}
	e.pinned = 0
	if n := len(e.pins); n > 0 {
		e.pinned = e.pins[n-1].epoch
	}
}

// handDown passes the nodes of a released view to the next older view. It frees those that the older view cannot see.
func (e *Epochs) handDown(r *nodes, older *Pin) {
	for _, n := range r.pages {
		if n.epoch() <= older.epoch {
			older.retirePage(n)
		} else {
			e.freePage(n)
		}
	}
	for _, n := range r.inners {
		if n.epoch <= older.epoch {
			older.retireInner(n)
		} else {
			e.freeInner(n)
		}
	}
	for _, n := range r.leaves {
		if n.epoch <= older.epoch {
			older.retireLeaf(n)
		} else {
			e.freeLeaf(n)
		}
	}
	for _, n := range r.pairs {
		if n.epoch <= older.epoch {
			older.retirePair(n)
		} else {
			e.freePair(n)
		}
	}
}

func (e *Epochs) takeBack(r *nodes) {
	for _, n := range r.pages {
		e.freePage(n)
	}
	for _, n := range r.inners {
		e.freeInner(n)
	}
	for _, n := range r.leaves {
		e.freeLeaf(n)
	}
	for _, n := range r.pairs {
		e.freePair(n)
	}
}

func (p *Pin) retirePage(n Page) {
	p.retired.pages = append(p.retired.pages, n)
	p.Bytes.Add(int64(len(n)))
}

func (p *Pin) retireInner(n *Inner) {
	p.retired.inners = append(p.retired.inners, n)
	p.Bytes.Add(innerBytes)
}

func (p *Pin) retireLeaf(n *pairLeaf) {
	p.retired.leaves = append(p.retired.leaves, n)
	p.Bytes.Add(pairLeafBytes)
}

func (p *Pin) retirePair(n *pairInner) {
	p.retired.pairs = append(p.retired.pairs, n)
	p.Bytes.Add(pairInnerBytes)
}

func (e *Epochs) newest() *Pin { return e.pins[len(e.pins)-1] }

// dropPage retires a page that the current state no longer uses. The functions below do the same for the other types of node.
func (e *Epochs) dropPage(n Page) {
	if e.shared(n.epoch()) {
		e.newest().retirePage(n)
	} else {
		e.freePage(n)
	}
}

func (e *Epochs) dropInner(n *Inner) {
	if e.shared(n.epoch) {
		e.newest().retireInner(n)
	} else {
		e.freeInner(n)
	}
}

func (e *Epochs) dropLeaf(n *pairLeaf) {
	if e.shared(n.epoch) {
		e.newest().retireLeaf(n)
	} else {
		e.freeLeaf(n)
	}
}

func (e *Epochs) dropPair(n *pairInner) {
	if e.shared(n.epoch) {
		e.newest().retirePair(n)
	} else {
		e.freePair(n)
	}
}

func (e *Epochs) freePage(n Page) {
	switch {
	case len(n) != pageSize:
	case len(e.free.pages) < maxFree:
		e.free.pages = append(e.free.pages, n)
	default:
		e.pages.Put((*[pageSize]byte)(n))
	}
}

func (e *Epochs) freeInner(n *Inner) {
	if len(e.free.inners) < maxFree {
		*n = Inner{}
		e.free.inners = append(e.free.inners, n)
	}
}

func (e *Epochs) freeLeaf(n *pairLeaf) {
	if len(e.free.leaves) < maxFree {
		e.free.leaves = append(e.free.leaves, n)
	} else {
		e.leaves.Put(n)
	}
}

func (e *Epochs) freePair(n *pairInner) {
	if len(e.free.pairs) < maxFree {
		*n = pairInner{}
		e.free.pairs = append(e.free.pairs, n)
	}
}

// pop removes and returns the last element of a free list.
func pop[N any](free *[]N) (n N, ok bool) {
	if len(*free) == 0 {
		return n, false
	}
	last := len(*free) - 1
	n = (*free)[last]
	var zero N
	(*free)[last] = zero
	*free = (*free)[:last]
	return n, true
}

// newPage returns an empty page of size octets, but at least pageSize.
func (e *Epochs) newPage(size int) Page {
	var n Page
	if size > pageSize {
		n = make(Page, size)
	} else if n, _ = pop(&e.free.pages); n == nil {
		fresh := e.pages.Get()
		e.Huge.Expect(fresh)
		fresh[0] = 0 // before Go's check for nil reads it: after a read, Linux needs a second page fault for the first write
		n = fresh[:]
	}
	n.reset(e.now)
	return n
}

func (e *Epochs) newInner() *Inner {
	n, ok := pop(&e.free.inners)
	if !ok {
		n = new(Inner)
	}
	n.epoch = e.now
	return n
}

func (e *Epochs) newLeaf() *pairLeaf {
	n, ok := pop(&e.free.leaves)
	if !ok {
		n = e.leaves.Get()
		e.Huge.Expect(n)
	}
	n.epoch, n.N = e.now, 0
	return n
}

func (e *Epochs) newPair() *pairInner {
	n, ok := pop(&e.free.pairs)
	if !ok {
		n = new(pairInner)
	}
	n.epoch = e.now
	return n
}

// Trim returns memory that has long been unused to the system. now is cluster time.
func (e *Epochs) Trim(now time.Time) {
	e.pages.Trim(now)
	e.leaves.Trim(now)
}
