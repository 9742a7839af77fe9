package btree

import "math/bits"

// Pair is an entry of a secondary index: the hash of a search key, and the place of a client that has this key. Hashes can collide,
// so a lookup checks the records at that place.
type Pair struct {
	KeyHash uint32
	Link    uint32
	DUID    uint32
}

// PairOf returns the pair that leads from the hash of a key to a client's place.
func PairOf(keyHash uint32, place uint64) Pair {
	return Pair{keyHash, uint32(place >> 32), uint32(place)}
}

// Place returns the place of the client that has the key.
func (p Pair) Place() uint64 { return uint64(p.Link)<<32 | uint64(p.DUID) }

// Less orders pairs by key hash, and then by place.
func (p Pair) Less(q Pair) bool {
	if p.KeyHash != q.KeyHash {
		return p.KeyHash < q.KeyHash
	}
	return p.Place() < q.Place()
}

const (
	pairBytes      = 12
	pairLeafSize   = 62 // pairs in a leaf: 760 octets
	pairLeafBytes  = 16 + pairBytes*pairLeafSize
	pairInnerBytes = 16 + fan*(12+8+8)
)

// pairLeaf holds pairs in order and no pointers.
type pairLeaf struct {
	epoch uint64
	N     int
	P     [pairLeafSize]Pair
}

// pairInner is a node above leaves, or above other inner nodes; keys are lower bounds of the children's pairs.
type pairInner struct {
	epoch  uint64
	n      int
	keys   [fan]Pair
	kids   [fan]*pairInner
	leaves [fan]*pairLeaf
}

// Index is a B+-tree of pairs. The same pair may occur more than once.
type Index struct {
	Root   *pairInner
	Height int
	epochs *Epochs

	Waiting []Pair        // pairs to be inserted later: see Postpone
	sorted  []Pair        // scratch buffer for sorting Waiting
	ahead   IndexPrefetch // prefetch state for Waiting
}

// NewIndex returns an empty index.
func NewIndex(e *Epochs) *Index { return &Index{Root: e.newPair(), Height: 1, epochs: e} }

// IndexPath is a position in an Index.
type IndexPath struct {
	nodes [maxDepth]*pairInner
	at    [maxDepth]int
	depth int
	Leaf  *pairLeaf
	Slot  int
}

// find returns the first child that may hold k or a greater pair: the last child whose lower bound is less than k.
func (n *pairInner) find(k Pair) int {
	if n.n < 2 {
		return 0
	}
	return lowerPair(n.keys[1:n.n], k)
}

func (l *pairLeaf) Lower(k Pair) int { return lowerPair(l.P[:l.N], k) }

// lowerPair returns the position of the first pair in the sorted list ps that is not less than k, or len(ps). It has no branches that depend
// on the pairs: the processor would guess half of them wrong, and could not begin the next search meanwhile.
func lowerPair(ps []Pair, k Pair) int {
	from := 0
	for n := len(ps); n > 0; n >>= 1 {
		half := n - n>>1
		p := &ps[from+half-1]
		_, before := bits.Sub64(p.Place(), k.Place(), 0)
		_, before = bits.Sub64(uint64(p.KeyHash), uint64(k.KeyHash), before)
		from += half & -int(before)
	}
	return from
}

// Seek moves p to the leaf whose range contains k, and there to the first pair that is not less than k. p.Slot may be one past the last pair.
func (p *IndexPath) Seek(root *pairInner, height int, k Pair) {
	p.depth = height
	n := root
	for d := 0; ; d++ {
		i := n.find(k)
		p.nodes[d], p.at[d] = n, i
		if d == height-1 {
			p.Leaf = n.leaves[i]
			break
		}
		n = n.kids[i]
	}
	p.Slot = 0
	if p.Leaf != nil {
		p.Slot = p.Leaf.Lower(k)
	}
}

// Settle moves p to the next leaf if it is past the last pair of its leaf. It returns false at the end of the index.
func (p *IndexPath) Settle() bool {
	for p.Leaf != nil && p.Slot >= p.Leaf.N {
		d := p.depth - 1
		for d >= 0 && p.at[d]+1 >= p.nodes[d].n {
			d--
		}
		if d < 0 {
			p.Leaf = nil
			return false
		}
		p.at[d]++
		for ; d < p.depth-1; d++ {
			p.nodes[d+1], p.at[d+1] = p.nodes[d].kids[p.at[d]], 0
		}
		p.Leaf, p.Slot = p.nodes[d].leaves[p.at[d]], 0
	}
	return p.Leaf != nil
}

// Pair returns the pair at which the path is.
func (p *IndexPath) Pair() Pair { return p.Leaf.P[p.Slot] }

// SeekKeyHash moves p to the first pair with this key hash, or to its insert position, and reports whether such a pair exists.
func (t *Index) SeekKeyHash(p *IndexPath, keyHash uint32) bool {
	p.Seek(t.Root, t.Height, Pair{KeyHash: keyHash})
	if p.Leaf != nil && p.Slot < p.Leaf.N {
		return p.Pair().KeyHash == keyHash
	}
	q := *p
	return q.Settle() && q.Pair().KeyHash == keyHash
}

// leadsTo reports whether a search for k would reach the same leaf as p. p must come from a search for a pair less than k, and the index must
// hold no pair between that one and k.
func (p *IndexPath) leadsTo(k Pair) bool {
	for d := range p.depth {
		if n, i := p.nodes[d], p.at[d]+1; i < n.n && n.keys[i].Less(k) {
			return false
		}
	}
	return true
}

// makeWritable makes the nodes on the path writable, by copying those that a view shares.
func (t *Index) makeWritable(p *IndexPath) {
	for d := range p.depth {
		n := p.nodes[d]
		if !t.epochs.shared(n.epoch) {
			continue
		}
		c := t.epochs.newPair()
		epoch := c.epoch
		*c = *n
		c.epoch = epoch
		if d == 0 {
			t.Root = c
		} else {
			p.nodes[d-1].kids[p.at[d-1]] = c
		}
		p.nodes[d] = c
		t.epochs.dropPair(n)
	}
	if l := p.Leaf; l != nil && t.epochs.shared(l.epoch) {
		c := t.epochs.newLeaf()
		epoch := c.epoch
		*c = *l
		c.epoch = epoch
		p.Leaf = c
		p.nodes[p.depth-1].leaves[p.at[p.depth-1]] = c
		t.epochs.dropLeaf(l)
	}
}

// Insert adds the pair to the index, even if an equal pair is there.
func (t *Index) Insert(k Pair) {
	var p IndexPath
	p.Seek(t.Root, t.Height, k)
	t.insertAt(&p, k)
}

// InsertFrom is like Insert for a pair whose hash is not in the index yet. It reuses the path from SeekKeyHash.
func (t *Index) InsertFrom(p *IndexPath, k Pair) {
	if !p.leadsTo(k) {
		p.Seek(t.Root, t.Height, k)
	}
	t.insertAt(p, k)
}

// put adds the pair to the index unless it is there.
func (t *Index) put(k Pair) {
	var p IndexPath
	p.Seek(t.Root, t.Height, k)
	q := p
	if q.Settle() && q.Pair() == k {
		return
	}
	t.insertAt(&p, k)
}

func (t *Index) insertAt(p *IndexPath, k Pair) {
	t.makeWritable(p)
	l := p.Leaf
	if l == nil {
		l = t.epochs.newLeaf()
		n := p.nodes[0]
		n.n, n.keys[0], n.leaves[0] = 1, k, l
	}
	if l.N < pairLeafSize {
		l.insert(p.Slot, k)
		return
	}
	d := p.depth - 1
	if p.Slot == l.N && p.at[d] == p.nodes[d].n-1 { // so that inserts in sorted order produce full leaves
		right := t.epochs.newLeaf()
		right.N, right.P[0] = 1, k
		t.insertChild(p, d, k, nil, right)
		return
	}
	t.spread(p, k)
}

func (l *pairLeaf) insert(i int, k Pair) {
	copy(l.P[i+1:l.N+1], l.P[i:l.N])
	l.P[i] = k
	l.N++
}

// IndexRoot is all that a reader needs of an index.
type IndexRoot struct {
	Root   *pairInner
	Height int
}
