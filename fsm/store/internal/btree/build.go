package btree

import (
	"slices"

	"github.com/leasehold/leasehold/internal/hugepages"
)

// TreeBuilder makes the nodes of a tree above pages that come in order.
type TreeBuilder struct {
	Tree  *Tree
	left  Page // the page that was added last
	nodes []*Inner
}

// The fill levels of pages, leaves and nodes that are built from sorted input. They leave room for later changes.
const (
	FillPage = pageRoom - pageRoom/16
	fillLeaf = pairLeafSize - 4
	fillNode = fan - 4
)

// A page or leaf is added when its neighbours are this full on average. With higher values, each insert would move records between pages.
const (
	fullPage = pageRoom * 15 / 16
	fullLeaf = pairLeafSize * 15 / 16
)

// Add appends the pages of a part of a snapshot to the tree.
func (b *TreeBuilder) Add(pages []Child) {
	pages[0].Place, pages[0].Rest = Parting(b.left, pages[0].Page)
	for _, c := range pages {
		n := len(b.nodes)
		if n == 0 || b.nodes[n-1].N == fillNode {
			b.nodes = append(b.nodes, b.Tree.Epochs.newInner())
			n++
		}
		b.nodes[n-1].insert(b.nodes[n-1].N, c)
	}
	b.left = pages[len(pages)-1].Page
}

// Finish makes the upper nodes of the tree.
func (b *TreeBuilder) Finish() {
	if len(b.nodes) == 0 {
		return
	}
	height := 1
	for ; len(b.nodes) > 1; height++ {
		var up []*Inner
		for i, kid := range b.nodes {
			if i%fillNode == 0 {
				up = append(up, b.Tree.Epochs.newInner())
			}
			due, newest := kid.bounds()
			n := up[len(up)-1]
			n.insert(n.N, Child{Place: kid.Place[0], Rest: kid.get(0).Rest, Due: due, Newest: newest, kid: kid})
		}
		b.nodes = up
	}
	b.Tree.Root, b.Tree.Height = b.nodes[0], height
}

// pairBuilder fills an empty index with sorted pairs.
type pairBuilder struct {
	t      *Index
	nodes  []*pairInner
	bounds []Pair // the first pair below each node
	leaf   *pairLeaf
}

// Pairs of an index are sorted in buckets, by the first bits of the key hash, because a bucket fits into the processor's cache.
const (
	bucketBits  = 10
	pairBuckets = 1 << bucketBits
)

// Bucketed holds the pairs that a part of a snapshot has for an index: bucket by bucket, and inside a bucket in the order of the part.
type Bucketed struct {
	pairs []Pair
	ends  []uint32 // for each bucket, the index in pairs at which it ends
}

// InBuckets copies pairs into their buckets.
func InBuckets(pairs []Pair, huge *hugepages.Pages) Bucketed {
	b := Bucketed{make([]Pair, len(pairs)), make([]uint32, pairBuckets)}
	if len(pairs) > 0 {
		huge.Expect(&b.pairs[0])
	}
	for _, p := range pairs {
		b.ends[p.KeyHash>>(32-bucketBits)]++
	}
	sum := uint32(0)
	for i, n := range b.ends {
		b.ends[i] = sum
		sum += n
	}
	for _, p := range pairs {
		at := &b.ends[p.KeyHash>>(32-bucketBits)] // the bucket's begin moves on to its end
		b.pairs[*at] = p
		*at++
	}
	return b
}

// bucket returns the pairs of the i-th bucket.
func (b *Bucketed) bucket(i int) []Pair {
	from := uint32(0)
	if i > 0 {
		from = b.ends[i-1]
	}
	return b.pairs[from:b.ends[i]]
}

// Build fills an empty index with the pairs from all parts of a snapshot. They come in the order of their places. If unique is set, equal pairs are
// inserted once.
func (t *Index) Build(parts []Bucketed, unique bool) {
	b := pairBuilder{t: t}
	var pairs, room []Pair
	for i := range pairBuckets {
		size := 0 // grow the buffer only once: one relay-id can have very many pairs
		for j := range parts {
			size += len(parts[j].bucket(i))
		}
		pairs = slices.Grow(pairs[:0], size)
		for j := range parts {
			pairs = append(pairs, parts[j].bucket(i)...)
		}
		room = slices.Grow(room[:0], len(pairs))[:len(pairs)]
		sorted := sortByKeyHash(pairs, room, 32-bucketBits)
		if unique {
			sorted = slices.Compact(sorted)
		}
		b.add(sorted)
	}
	b.finish()
}

// sortByKeyHash does a stable sort of pairs by the low bits of the key hash; width is the number of these bits. The second slice is a scratch buffer
// of the same length. The result is one of the two slices.
func sortByKeyHash(pairs, room []Pair, width int) []Pair {
	const digit = 11
	for shift := 0; shift < width && len(pairs) > 1; shift += digit {
		var at [1 << digit]int
		for _, p := range pairs {
			at[p.KeyHash>>shift%(1<<digit)]++
		}
		sum := 0
		for i, n := range at {
			at[i] = sum
			sum += n
		}
		for _, p := range pairs {
			i := &at[p.KeyHash>>shift%(1<<digit)]
			room[*i] = p
			*i++
		}
		pairs, room = room, pairs
	}
	return pairs
}

// add appends sorted pairs to the index.
func (b *pairBuilder) add(pairs []Pair) {
	for len(pairs) > 0 {
		if b.leaf == nil || b.leaf.N == fillLeaf {
			b.leaf = b.t.epochs.newLeaf()
			if n := len(b.nodes); n == 0 || b.nodes[n-1].n == fillNode {
				b.nodes, b.bounds = append(b.nodes, b.t.epochs.newPair()), append(b.bounds, pairs[0])
			}
			n := b.nodes[len(b.nodes)-1]
			n.insert(n.n, pairs[0], nil, b.leaf)
		}
		n := copy(b.leaf.P[b.leaf.N:fillLeaf], pairs)
		b.leaf.N += n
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
		var upBounds []Pair
		for i, kid := range nodes {
			if i%fillNode == 0 {
				up, upBounds = append(up, b.t.epochs.newPair()), append(upBounds, bounds[i])
			}
			n := up[len(up)-1]
			n.insert(n.n, bounds[i], kid, nil)
		}
		nodes, bounds = up, upBounds
	}
	b.t.Root, b.t.Height = nodes[0], height
}

// PageMaker returns an empty tree whose pages may be added to t. Several goroutines can each make pages with their own.
func (t *Tree) PageMaker() *Tree {
	maker := NewTree(&Epochs{now: t.Epochs.now, memory: t.Epochs.memory})
	maker.History = t.History
	return maker
}
