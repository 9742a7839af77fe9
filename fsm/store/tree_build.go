package store

import (
	"slices"

	"github.com/leasehold/leasehold/internal/hugepages"
)

// treeBuilder makes the nodes of a tree above pages that come in order.
type treeBuilder struct {
	t     *tree
	left  page // the last
	nodes []*inner
}

// The fill levels of pages, leaves and nodes that are built from sorted input. They leave room for later changes.
const (
	fillPage = pageRoom - pageRoom/16
	fillLeaf = pairLeafSize - 4
	fillNode = fan - 4
)

// The average fill levels of neighbouring pages, or leaves, at which a new one is added. With higher levels, each insert would move records
// between pages.
const (
	fullPage = pageRoom * 15 / 16
	fullLeaf = pairLeafSize * 15 / 16
)

// add appends the pages of a part of a snapshot to the tree.
func (b *treeBuilder) add(pages []child) {
	pages[0].place, pages[0].rest = parting(b.left, pages[0].page)
	for _, c := range pages {
		n := len(b.nodes)
		if n == 0 || b.nodes[n-1].n == fillNode {
			b.nodes = append(b.nodes, b.t.epochs.newInner())
			n++
		}
		b.nodes[n-1].insert(b.nodes[n-1].n, c)
	}
	b.left = pages[len(pages)-1].page
}

// finish makes the upper nodes of the tree.
func (b *treeBuilder) finish() {
	if len(b.nodes) == 0 {
		return
	}
	height := 1
	for ; len(b.nodes) > 1; height++ {
		var up []*inner
		for i, kid := range b.nodes {
			if i%fillNode == 0 {
				up = append(up, b.t.epochs.newInner())
			}
			due, newest := kid.bounds()
			n := up[len(up)-1]
			n.insert(n.n, child{place: kid.place[0], rest: kid.get(0).rest, due: due, newest: newest, kid: kid})
		}
		b.nodes = up
	}
	b.t.root, b.t.height = b.nodes[0], height
}

// addCounts adds what was counted in a part of a snapshot to the counts of the store.
func (s *Store) addCounts(part *Store) {
	s.sums.live += part.sums.live
	s.sums.ended += part.sums.ended
	s.sums.temporary += part.sums.temporary
	for bits, n := range part.sums.delegated {
		s.sums.delegated[bits] += n
	}
	for i, src := range part.sources {
		s.sources[i].bindings += src.bindings
		s.sources[i].proof.overdue.count += src.proof.overdue.count
		s.sources[i].extended += src.extended
		s.sources[i].overdueElsewhere += src.overdueElsewhere
		for gen, n := range src.stated {
			s.sources[i].stated[gen] += n
		}
	}
	s.census.join(s.places, &part.census)
}

// pairBuilder fills an empty index with sorted pairs.
type pairBuilder struct {
	t      *pairTree
	nodes  []*pairInner
	bounds []pair // the first of each
	leaf   *pairLeaf
}

// Pairs of an index are sorted in buckets, by the first bits of thing, because a bucket fits into the processor's cache.
const (
	bucketBits  = 10
	pairBuckets = 1 << bucketBits
)

// bucketed holds the pairs that a part of a snapshot has for an index: bucket by bucket, and inside a bucket in the order of the part.
type bucketed struct {
	pairs []pair
	ends  []uint32 // of each bucket
}

// inBuckets copies pairs into their buckets.
func inBuckets(pairs []pair, huge *hugepages.Pages) bucketed {
	b := bucketed{make([]pair, len(pairs)), make([]uint32, pairBuckets)}
	if len(pairs) > 0 {
		huge.Expect(&b.pairs[0])
	}
	for _, p := range pairs {
		b.ends[p.thing>>(32-bucketBits)]++
	}
	sum := uint32(0)
	for i, n := range b.ends {
		b.ends[i] = sum
		sum += n
	}
	for _, p := range pairs {
		at := &b.ends[p.thing>>(32-bucketBits)] // the bucket's begin moves on to its end
		b.pairs[*at] = p
		*at++
	}
	return b
}

// bucket returns the pairs of the i-th bucket.
func (b *bucketed) bucket(i int) []pair {
	from := uint32(0)
	if i > 0 {
		from = b.ends[i-1]
	}
	return b.pairs[from:b.ends[i]]
}

// build fills an empty index with the pairs from all parts of a snapshot. They come in the order of their places. If unique is set, equal pairs are
// inserted once.
func (t *pairTree) build(parts []bucketed, unique bool) {
	b := pairBuilder{t: t}
	var pairs, room []pair
	for i := range pairBuckets {
		size := 0 // a relay-id can have very many: nothing is to be copied again and again
		for j := range parts {
			size += len(parts[j].bucket(i))
		}
		pairs = slices.Grow(pairs[:0], size)
		for j := range parts {
			pairs = append(pairs, parts[j].bucket(i)...)
		}
		room = slices.Grow(room[:0], len(pairs))[:len(pairs)]
		sorted := sortByThing(pairs, room, 32-bucketBits)
		if unique {
			sorted = slices.Compact(sorted)
		}
		b.add(sorted)
	}
	b.finish()
}

// sortByThing sorts pairs by the lower width bits of thing, and keeps the order of equal ones. The result may be in room.
func sortByThing(pairs, room []pair, width int) []pair {
	const digit = 11
	for shift := 0; shift < width && len(pairs) > 1; shift += digit {
		var at [1 << digit]int
		for _, p := range pairs {
			at[p.thing>>shift%(1<<digit)]++
		}
		sum := 0
		for i, n := range at {
			at[i] = sum
			sum += n
		}
		for _, p := range pairs {
			i := &at[p.thing>>shift%(1<<digit)]
			room[*i] = p
			*i++
		}
		pairs, room = room, pairs
	}
	return pairs
}

// add appends sorted pairs to the index.
func (b *pairBuilder) add(pairs []pair) {
	for len(pairs) > 0 {
		if b.leaf == nil || b.leaf.n == fillLeaf {
			b.leaf = b.t.epochs.newLeaf()
			if n := len(b.nodes); n == 0 || b.nodes[n-1].n == fillNode {
				b.nodes, b.bounds = append(b.nodes, b.t.epochs.newPair()), append(b.bounds, pairs[0])
			}
			n := b.nodes[len(b.nodes)-1]
			n.insert(n.n, pairs[0], nil, b.leaf)
		}
		n := copy(b.leaf.p[b.leaf.n:fillLeaf], pairs)
		b.leaf.n += n
		pairs = pairs[n:]
	}
}

// finish makes the upper nodes of the index.
func (b *pairBuilder) finish() {
	if len(b.nodes) == 0 {
		return
	}
	nodes, bounds, height := b.nodes, b.bounds, 1
	for ; len(nodes) > 1; height++ {
		var up []*pairInner
		var upBounds []pair
		for i, kid := range nodes {
			if i%fillNode == 0 {
				up, upBounds = append(up, b.t.epochs.newPair()), append(upBounds, bounds[i])
			}
			n := up[len(up)-1]
			n.insert(n.n, bounds[i], kid, nil)
		}
		nodes, bounds = up, upBounds
	}
	b.t.root, b.t.height = nodes[0], height
}

// join adds the counts of another census, which must not be used afterwards.
func (c *census) join(places *tree, other *census) {
	for at, n := range other.spots { // in any order: the same records come into the tree of places
		if c.spots[at] += n; c.spots[at] == n {
			c.mark(places, &at)
		}
	}
	for key, uses := range other.names {
		all := c.names[key]
		if all == nil {
			c.names[key] = uses
			continue
		}
		for link, n := range uses {
			all[link] += n
		}
	}
}
