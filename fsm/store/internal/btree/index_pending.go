package btree

import "github.com/leasehold/leasehold/internal/prefetch"

const (
	// maxWaiting is the number of waiting pairs at which all are inserted into an index.
	maxWaiting = 1024
	// LeftWaiting is how many may still wait after a batch. It limits how long a new view waits: inserting this many takes a fraction of a
	// millisecond.
	LeftWaiting = 256
)

// fewWaiting is the largest number of waiting pairs that are inserted one by one, without sorting them first.
const fewWaiting = 16

// Postpone notes a pair that will be inserted into the index later. Inserting many pairs together, in the order of the index, is much
// faster than one by one in random order. Code that reads the index, or removes from it, calls CatchUp first.
func (t *Index) Postpone(k Pair) {
	t.Waiting = append(t.Waiting, k)
	if len(t.Waiting) >= maxWaiting {
		t.CatchUp()
	}
}

// CatchUp inserts the waiting pairs into the index.
func (t *Index) CatchUp() {
	if len(t.Waiting) <= fewWaiting {
		for _, k := range t.Waiting {
			t.put(k)
		}
		t.Waiting = t.Waiting[:0]
		return
	}
	var p IndexPath
	for rest := t.sortWaiting(); len(rest) > 0; {
		n := min(PrefetchAhead, len(rest))
		t.ahead.Pairs = append(t.ahead.Pairs[:0], rest[:n]...)
		t.Prefetch(&t.ahead)
		for i, k := range rest[:n] {
			if !p.Follow(t, &t.ahead.Ways[i], k) {
				t.put(k)
			} else if p.Pair() != k {
				t.insertAt(&p, k)
			}
		}
		rest = rest[n:]
	}
	t.Waiting = t.Waiting[:0]
}

// sortWaiting returns the waiting pairs nearly in the order of the index: by the upper bits of the key hash, then of the client's hash.
func (t *Index) sortWaiting() []Pair {
	const digit = 11
	t.sorted = append(t.sorted[:0], t.Waiting...)
	from, to := t.Waiting, t.sorted
	for pass := range 2 {
		var at [1 << digit]int32
		of := func(p *Pair) uint32 {
			if pass == 0 {
				return p.DUID >> (32 - digit)
			}
			return p.KeyHash >> (32 - digit)
		}
		for i := range from {
			at[of(&from[i])]++
		}
		sum := int32(0)
		for i, n := range at {
			at[i] = sum
			sum += n
		}
		for i := range from {
			d := of(&from[i])
			to[at[d]] = from[i]
			at[d]++
		}
		from, to = to, from
	}
	return from
}

// IndexPrefetch holds pairs that will soon be looked up in an index, and the paths to their leaves.
type IndexPrefetch struct {
	Pairs  []Pair
	Ways   []way
	inners []*pairInner
	Leaves []*pairLeaf
}

// Prefetch loads the leaves for into.Pairs into the processor's caches, and notes the paths to them.
func (t *Index) Prefetch(into *IndexPrefetch) {
	into.inners, into.Leaves, into.Ways = into.inners[:0], into.Leaves[:0], into.Ways[:0]
	for range into.Pairs {
		into.inners = append(into.inners, t.Root)
		into.Ways = append(into.Ways, way{})
	}
	for d := range t.Height {
		for i, n := range into.inners {
			into.Ways[i].at[d] = uint8(n.find(into.Pairs[i]))
		}
		for i, n := range into.inners { // in a short loop of its own, many of these reads overlap
			if j := into.Ways[i].at[d]; d < t.Height-1 {
				into.inners[i] = n.kids[j]
			} else {
				into.Leaves = append(into.Leaves, n.leaves[j])
			}
		}
		if d == t.Height-2 { // nodes further up are few, and in the cache
			for _, n := range into.inners {
				prefetch.Value(&n.keys)
			}
		}
	}
	for _, l := range into.Leaves {
		if l != nil {
			prefetch.Value(l)
		}
	}
}

// Follow goes down the noted path again, and sets p to the first pair there that is not before k. It returns false if the index may have
// changed so that k belongs elsewhere: only a place between two pairs of one leaf is certain.
func (p *IndexPath) Follow(t *Index, w *way, k Pair) bool {
	p.depth = t.Height
	n := t.Root
	for d := range t.Height {
		i := int(w.at[d])
		if i >= n.n {
			return false
		}
		p.nodes[d], p.at[d] = n, i
		if d == t.Height-1 {
			p.Leaf = n.leaves[i]
			break
		}
		n = n.kids[i]
	}
	p.Slot = p.Leaf.Lower(k)
	return p.Slot > 0 && p.Slot < p.Leaf.N
}
