package btree

// window is the number of neighbouring leaves, or pages, over which an overflow is spread before a new one is added. With three, leaves
// that fill up in random order are about 85 % full, instead of 69 % when each is split alone.
const window = 3

// spread inserts k when the leaf at p is full. It distributes the pairs of this leaf and its neighbours evenly, and adds a leaf if they are
// nearly full. The path must be writable (see makeWritable), and is invalid afterwards.
func (t *Index) spread(p *IndexPath, k Pair) {
	d := p.depth - 1
	n := p.nodes[d]
	from := max(0, min(p.at[d]-window/2, n.n-window))
	to := min(from+window, n.n)
	var all [window*pairLeafSize + 1]Pair
	total := 0
	for i := from; i < to; i++ {
		l := n.leaves[i]
		if i != p.at[d] {
			total += copy(all[total:], l.P[:l.N])
			continue
		}
		total += copy(all[total:], l.P[:p.Slot])
		all[total] = k
		total++
		total += copy(all[total:], l.P[p.Slot:l.N])
	}
	leaves := to - from
	more := total > leaves*fullLeaf
	if more {
		leaves++
	}
	rest := all[:total]
	for i := from; i < to; i++ {
		l := n.leaves[i]
		if t.epochs.shared(l.epoch) {
			t.epochs.dropLeaf(l)
			l = t.epochs.newLeaf()
			n.leaves[i] = l
		}
		if i > from {
			n.keys[i] = rest[0]
		}
		l.N = copy(l.P[:len(rest)/(leaves-(i-from))], rest)
		rest = rest[l.N:]
	}
	if more {
		l := t.epochs.newLeaf()
		l.N = copy(l.P[:], rest)
		p.at[d] = to - 1
		t.insertChild(p, d, l.P[0], nil, l)
	}
}

// insertChild inserts a node or leaf after p's child at depth d, and splits full nodes. p is invalid afterwards.
func (t *Index) insertChild(p *IndexPath, d int, bound Pair, kid *pairInner, leaf *pairLeaf) {
	n, i := p.nodes[d], p.at[d]+1
	if n.n < fan {
		n.insert(i, bound, kid, leaf)
		return
	}
	right := t.epochs.newPair()
	mid := fan / 2
	if i == fan {
		mid = fan - fan/8
	}
	n.moveTail(mid, right)
	if i <= mid {
		n.insert(i, bound, kid, leaf)
	} else {
		right.insert(i-mid, bound, kid, leaf)
	}
	if d > 0 {
		t.insertChild(p, d-1, right.keys[0], right, nil)
		return
	}
	root := t.epochs.newPair()
	root.insert(0, n.keys[0], n, nil)
	root.insert(1, right.keys[0], right, nil)
	t.Root = root
	t.Height++
}

func (n *pairInner) insert(i int, bound Pair, kid *pairInner, leaf *pairLeaf) {
	copy(n.keys[i+1:], n.keys[i:n.n])
	copy(n.kids[i+1:], n.kids[i:n.n])
	copy(n.leaves[i+1:], n.leaves[i:n.n])
	n.keys[i], n.kids[i], n.leaves[i] = bound, kid, leaf
	n.n++
}

func (n *pairInner) remove(i int) {
	copy(n.keys[i:], n.keys[i+1:n.n])
	copy(n.kids[i:], n.kids[i+1:n.n])
	copy(n.leaves[i:], n.leaves[i+1:n.n])
	n.n--
	n.kids[n.n], n.leaves[n.n] = nil, nil
}

func (n *pairInner) moveTail(i int, to *pairInner) {
	copy(to.keys[to.n:], n.keys[i:n.n])
	copy(to.kids[to.n:], n.kids[i:n.n])
	copy(to.leaves[to.n:], n.leaves[i:n.n])
	to.n += n.n - i
	clear(n.kids[i:n.n])
	clear(n.leaves[i:n.n])
	n.n = i
}

// Remove removes one copy of the pair, and reports whether there was one.
func (t *Index) Remove(k Pair) bool {
	t.CatchUp()
	var p IndexPath
	p.Seek(t.Root, t.Height, k)
	if !p.Settle() || p.Pair() != k {
		return false
	}
	t.makeWritable(&p)
	l := p.Leaf
	copy(l.P[p.Slot:], l.P[p.Slot+1:l.N])
	l.N--
	switch {
	case l.N == 0:
		t.epochs.dropLeaf(l)
		t.removeChild(&p, p.depth-1)
	case l.N < pairLeafSize/4:
		t.joinLeaf(&p)
	}
	return true
}

// joinLeaf merges the nearly empty leaf at p with a neighbour of the same parent, if both fit well into one.
func (t *Index) joinLeaf(p *IndexPath) {
	d := p.depth - 1
	n, i := p.nodes[d], p.at[d]
	if i+1 == n.n {
		i--
	}
	if i < 0 || n.leaves[i].N+n.leaves[i+1].N > pairLeafSize*3/4 {
		return
	}
	left, right := n.leaves[i], n.leaves[i+1]
	if t.epochs.shared(left.epoch) {
		c := t.epochs.newLeaf()
		epoch := c.epoch
		*c = *left
		c.epoch = epoch
		n.leaves[i] = c
		t.epochs.dropLeaf(left)
		left = c
	}
	left.N += copy(left.P[left.N:], right.P[:right.N])
	t.epochs.dropLeaf(right)
	p.at[d] = i + 1
	t.removeChild(p, d)
}

// removeChild removes p's child at depth d. The path must be writable, and is invalid afterwards.
func (t *Index) removeChild(p *IndexPath, d int) {
	n := p.nodes[d]
	n.remove(p.at[d])
	if d == 0 {
		for t.Height > 1 && t.Root.n == 1 {
			old := t.Root
			t.Root = old.kids[0]
			t.Height--
			t.epochs.dropPair(old)
		}
		if t.Root.n == 0 {
			t.Height = 1
		}
		return
	}
	if n.n == 0 {
		t.epochs.dropPair(n)
		t.removeChild(p, d-1)
		return
	}
	if n.n < fan/4 {
		t.joinInner(p, d)
	}
}

// joinInner merges p's nearly empty node at depth d with a neighbour, if both fit well into one.
func (t *Index) joinInner(p *IndexPath, d int) {
	up, i := p.nodes[d-1], p.at[d-1]
	if i+1 == up.n {
		i--
	}
	if i < 0 || up.kids[i].n+up.kids[i+1].n > fan*3/4 {
		return
	}
	for j := i; j <= i+1; j++ {
		if n := up.kids[j]; t.epochs.shared(n.epoch) {
			c := t.epochs.newPair()
			epoch := c.epoch
			*c = *n
			c.epoch = epoch
			up.kids[j] = c
			t.epochs.dropPair(n)
		}
	}
	left, right := up.kids[i], up.kids[i+1]
	edge := left.n
	right.moveTail(0, left)
	left.keys[edge] = up.keys[i+1]
	t.epochs.dropPair(right)
	p.at[d-1] = i + 1
	t.removeChild(p, d-1)
}
