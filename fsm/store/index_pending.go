package store

import "github.com/leasehold/leasehold/internal/prefetch"

const (
	// maxWaiting is the number of waiting pairs at which all are inserted into an index.
	maxWaiting = 1024
	// leftWaiting is how many may still wait after a batch. It limits how long a new view waits: inserting this many takes a fraction of a
	// millisecond.
	leftWaiting = 256
)

// fewWaiting is the largest number of waiting pairs that are inserted one by one, without sorting them first.
const fewWaiting = 16

// postpone notes a pair that will be inserted into the index later. Inserting many pairs together, in the order of the index, is much
// faster than one by one in random order. Code that reads the index, or removes from it, calls catchUp first.
func (t *pairTree) postpone(k pair) {
	if t.waiting = append(t.waiting, k); len(t.waiting) >= maxWaiting {
		t.catchUp()
	}
}

// settleWaiting inserts the waiting pairs of new bindings into each index that has more than most of them.
func (s *Store) settleWaiting(most int) {
	for _, index := range []*pairTree{s.duids, s.relays, s.remotes} {
		if len(index.waiting) > most {
			index.catchUp()
		}
	}
}

// catchUp inserts the waiting pairs into the index.
func (t *pairTree) catchUp() {
	if len(t.waiting) <= fewWaiting {
		for _, k := range t.waiting {
			t.put(k)
		}
		t.waiting = t.waiting[:0]
		return
	}
	var p pairPath
	for rest := t.sortWaiting(); len(rest) > 0; {
		n := min(touchAhead, len(rest))
		t.ahead.pairs = append(t.ahead.pairs[:0], rest[:n]...)
		t.touch(&t.ahead)
		for i, k := range rest[:n] {
			if !p.follow(t, &t.ahead.ways[i], k) {
				t.put(k)
			} else if p.pair() != k {
				t.insertAt(&p, k)
			}
		}
		rest = rest[n:]
	}
	t.waiting = t.waiting[:0]
}

// sortWaiting returns the waiting pairs nearly in the order of the index: by the upper bits of thing, then of the client's hash.
func (t *pairTree) sortWaiting() []pair {
	const digit = 11
	t.sorted = append(t.sorted[:0], t.waiting...)
	from, to := t.waiting, t.sorted
	for pass := range 2 {
		var at [1 << digit]int32
		of := func(p *pair) uint32 {
			if pass == 0 {
				return p.duid >> (32 - digit)
			}
			return p.thing >> (32 - digit)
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

// pairTouches holds pairs that will soon be looked up in an index, and the paths to their leaves.
type pairTouches struct {
	pairs  []pair
	ways   []way
	inners []*pairInner
	leaves []*pairLeaf
}

// touch loads the leaves for into.pairs into the processor's caches, and notes the paths to them.
func (t *pairTree) touch(into *pairTouches) {
	into.inners, into.leaves, into.ways = into.inners[:0], into.leaves[:0], into.ways[:0]
	for range into.pairs {
		into.inners = append(into.inners, t.root)
		into.ways = append(into.ways, way{})
	}
	for d := range t.height {
		for i, n := range into.inners {
			into.ways[i].at[d] = uint8(n.find(into.pairs[i]))
		}
		for i, n := range into.inners { // in a short loop of its own, many of these reads overlap
			if j := into.ways[i].at[d]; d < t.height-1 {
				into.inners[i] = n.kids[j]
			} else {
				into.leaves = append(into.leaves, n.leaves[j])
			}
		}
		if d == t.height-2 { // nodes further up are few, and in the cache
			for _, n := range into.inners {
				prefetch.Value(&n.keys)
			}
		}
	}
	for _, l := range into.leaves {
		if l != nil {
			prefetch.Value(l)
		}
	}
}

// follow goes down the noted path again, and sets p to the first pair there that is not before k. It returns false if the index may have
// changed so that k belongs elsewhere: only a place between two pairs of one leaf is certain.
func (p *pairPath) follow(t *pairTree, w *way, k pair) bool {
	p.depth = t.height
	n := t.root
	for d := range t.height {
		i := int(w.at[d])
		if i >= n.n {
			return false
		}
		p.nodes[d], p.at[d] = n, i
		if d == t.height-1 {
			p.leaf = n.leaves[i]
			break
		}
		n = n.kids[i]
	}
	p.i = p.leaf.lower(k)
	return p.i > 0 && p.i < p.leaf.n
}
