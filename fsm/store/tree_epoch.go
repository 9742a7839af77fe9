package store

import (
	"sync/atomic"

	"github.com/leasehold/leasehold/internal/hugepages"
	"github.com/leasehold/leasehold/internal/slab"
)

// epochs implements copy-on-write for the trees. A new epoch begins whenever a view of a new state is taken. Each node records the epoch in
// which it was created, and is visible to the views of that epoch and later ones. So a write may change a node in place if the node is
// newer than the newest open view; otherwise it must copy the node. The replaced node goes to that view's list, and is reused once no view
// can see it.
type epochs struct {
	now    uint64 // the epoch of nodes made now
	pinned uint64 // the epoch of the newest view held, 0 for none
	pins   []*pin // the views held, oldest first

	free nodes // nodes that nobody sees, to be used again
	*memory
}

// memory is where new pages and leaves come from. There are about a hundred thousand for each million bindings.
type memory struct {
	pages  slab.Pool[[pageSize]byte]
	leaves slab.Pool[pairLeaf]
	huge   *hugepages.Pages // while the store is restored
}

// pin keeps one state alive for its views. All views of the same state share one pin.
type pin struct {
	epoch   uint64
	refs    atomic.Int64
	bytes   atomic.Int64 // of the nodes in retired
	retired nodes        // nodes replaced since; visible to this state, but to no newer one

	newer atomic.Pointer[pin] // the next newer pin; for readers, which cannot access epochs.pins
}

// nodes holds unused nodes, by type.
type nodes struct {
	pages  []page
	inners []*inner
	leaves []*pairLeaf
	pairs  []*pairInner
}

// maxFree is the maximum number of nodes of each type that are kept for reuse. Further nodes go back to their pool, or to the garbage
// collector.
const maxFree = 4096

func newEpochs() epochs { return epochs{now: 1, memory: &memory{}} }

// shared reports whether a view sees a page or node of the store's trees that was made in the given epoch.
func (e *epochs) shared(epoch uint64) bool { return epoch <= e.pinned }

// pinNow pins the current state for a new view, and begins a new epoch.
func (e *epochs) pinNow() *pin {
	p := &pin{epoch: e.now}
	if n := len(e.pins); n > 0 {
		e.pins[n-1].newer.Store(p)
	}
	e.pins = append(e.pins, p)
	e.pinned = e.now
	e.now++
	return p
}

// collect reclaims the pages and nodes of released views. Those that an older view can still see pass to that view.
func (e *epochs) collect() {
	for i := len(e.pins) - 1; i >= 0; i-- {
		p := e.pins[i]
		if p.refs.Load() > 0 {
			continue
		}
		if i > 0 {
			e.pins[i-1].newer.Store(p.newer.Load())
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

// handDown gives the older view those of the store's pages and nodes in r that it sees, and takes the rest back.
func (e *epochs) handDown(r *nodes, older *pin) {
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

func (e *epochs) takeBack(r *nodes) {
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

func (p *pin) retirePage(n page) {
	p.retired.pages = append(p.retired.pages, n)
	p.bytes.Add(int64(len(n)))
}

func (p *pin) retireInner(n *inner) {
	p.retired.inners = append(p.retired.inners, n)
	p.bytes.Add(innerBytes)
}

func (p *pin) retireLeaf(n *pairLeaf) {
	p.retired.leaves = append(p.retired.leaves, n)
	p.bytes.Add(pairLeafBytes)
}

func (p *pin) retirePair(n *pairInner) {
	p.retired.pairs = append(p.retired.pairs, n)
	p.bytes.Add(pairInnerBytes)
}

func (e *epochs) newest() *pin { return e.pins[len(e.pins)-1] }

// dropPage retires a page that the current state no longer uses. The functions below do the same for the other types of node.
func (e *epochs) dropPage(n page) {
	if e.shared(n.epoch()) {
		e.newest().retirePage(n)
	} else {
		e.freePage(n)
	}
}

func (e *epochs) dropInner(n *inner) {
	if e.shared(n.epoch) {
		e.newest().retireInner(n)
	} else {
		e.freeInner(n)
	}
}

func (e *epochs) dropLeaf(n *pairLeaf) {
	if e.shared(n.epoch) {
		e.newest().retireLeaf(n)
	} else {
		e.freeLeaf(n)
	}
}

func (e *epochs) dropPair(n *pairInner) {
	if e.shared(n.epoch) {
		e.newest().retirePair(n)
	} else {
		e.freePair(n)
	}
}

func (e *epochs) freePage(n page) {
	switch {
	case len(n) != pageSize:
	case len(e.free.pages) < maxFree:
		e.free.pages = append(e.free.pages, n)
	default:
		e.pages.Put((*[pageSize]byte)(n))
	}
}

func (e *epochs) freeInner(n *inner) {
	if len(e.free.inners) < maxFree {
		*n = inner{}
		e.free.inners = append(e.free.inners, n)
	}
}

func (e *epochs) freeLeaf(n *pairLeaf) {
	if len(e.free.leaves) < maxFree {
		e.free.leaves = append(e.free.leaves, n)
	} else {
		e.leaves.Put(n)
	}
}

func (e *epochs) freePair(n *pairInner) {
	if len(e.free.pairs) < maxFree {
		*n = pairInner{}
		e.free.pairs = append(e.free.pairs, n)
	}
}

// pop takes the last of a list of pages or nodes that no view of the store sees any more.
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

// newPage is an empty page for clients' records, of at least pageSize octets.
func (e *epochs) newPage(size int) page {
	var n page
	if size > pageSize {
		n = make(page, size)
	} else if n, _ = pop(&e.free.pages); n == nil {
		fresh := e.pages.Get()
		e.huge.Expect(fresh)
		fresh[0] = 0 // before Go's check for nil reads it: after a read, Linux needs a second page fault for the first write
		n = fresh[:]
	}
	n.reset(e.now)
	return n
}

func (e *epochs) newInner() *inner {
	n, ok := pop(&e.free.inners)
	if !ok {
		n = new(inner)
	}
	n.epoch = e.now
	return n
}

func (e *epochs) newLeaf() *pairLeaf {
	n, ok := pop(&e.free.leaves)
	if !ok {
		n = e.leaves.Get()
		e.huge.Expect(n)
	}
	n.epoch, n.n = e.now, 0
	return n
}

func (e *epochs) newPair() *pairInner {
	n, ok := pop(&e.free.pairs)
	if !ok {
		n = new(pairInner)
	}
	n.epoch = e.now
	return n
}
