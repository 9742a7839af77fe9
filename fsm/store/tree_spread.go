package store

// item is a record on its way into a page.
type item struct {
	place uint64
	rec   record
}

func (it *item) need() int { return len(it.rec) + slotSize }

const pageRoom = pageSize - pageHeader

// spread inserts the record add, or replaces the record at p with it, when the page has no room. It distributes the records of this page
// and its neighbours evenly, and adds a page if they are nearly full.
func (t *tree) spread(p *path, add item, replace bool) {
	d := p.depth - 1
	n := p.nodes[d]
	from, to := p.at[d], p.at[d]+1
	appending := !replace && p.i == p.page.count() && t.last(p)
	if !appending && fits(len(add.rec)) {
		from = max(0, min(p.at[d]-window/2, n.n-window))
		to = min(from+window, n.n)
	}
	// The records are copied first. Then pages that no view sees can be reused; these are in the processor's caches, and new ones are not.
	items, old, copied := t.items[:0], t.old[:0], t.copied[:0]
	for i := from; i < to; i++ {
		pg := n.pages[i]
		old = append(old, pg)
		at := -1
		if i == p.at[d] {
			at = p.i
		}
		copied = append(copied, pg...)
		items = page(copied[len(copied)-len(pg):]).appendItems(items, at, add, replace)
	}
	total := 0
	for i := range items {
		total += items[i].need()
	}
	t.items, t.old, t.copied = items, old, copied

	pages := max(1, (total+fullPage-1)/fullPage)
	for range to - from - 1 {
		n.remove(from + 1)
	}
	p.at[d] = from
	var left page
	for len(items) > 0 {
		target := fillPage // records that come in order leave full pages
		if !appending {
			target = total / pages
			pages = max(1, pages-1)
		}
		k := cut(items, target)
		for i := range k {
			total -= items[i].need()
		}
		pg := t.pageFor(items[:k], &old)
		items = items[k:]
		if left == nil {
			n.pages[from] = pg
			t.refresh(p, pg)
		} else {
			t.addPage(pg, left)
		}
		left = pg
	}
	for _, pg := range old {
		t.epochs.dropPage(pg)
	}
	clear(t.items)
	clear(t.old)
}

// appendItems appends the clients' records in the page, with add before the at-th or, to replace it, in its place.
func (p page) appendItems(items []item, at int, add item, replace bool) []item {
	for i := range p.count() {
		if i == at {
			items = append(items, add)
			if replace {
				continue
			}
		}
		items = append(items, item{p.place(i), p.record(i)})
	}
	if at == p.count() {
		items = append(items, add)
	}
	return items
}

// last reports whether p's page of records is the tree's last.
func (t *tree) last(p *path) bool {
	for d := range p.depth {
		if p.at[d]+1 < p.nodes[d].n {
			return false
		}
	}
	return true
}

// cut returns how many records go into the next page: as many as fit and come closest to target octets. A record that needs an oversized
// page is alone in it.
func cut(items []item, target int) int {
	n, size := 0, 0
	for n < len(items) && fits(len(items[n].rec)) {
		need := items[n].need()
		if n > 0 && (size+need > pageRoom || size+need/2 > max(target, 1)) {
			break
		}
		size += need
		n++
	}
	return max(n, 1)
}

// pageFor returns a page with these clients' records: the next of the old ones if it is large enough and no longer used, else a new one.
func (t *tree) pageFor(items []item, old *[]page) page {
	if len(*old) > 0 {
		pg := (*old)[0]
		*old = (*old)[1:]
		if sizeOf(items) <= pageSize && len(pg) == pageSize && !t.epochs.shared(pg.epoch()) {
			t.fill(pg, items)
			return pg
		}
		t.epochs.dropPage(pg)
	}
	return t.pageOf(items)
}

// pageOf is a new page with these clients' records.
func (t *tree) pageOf(items []item) page {
	pg := t.epochs.newPage(sizeOf(items))
	t.fill(pg, items)
	return pg
}

// sizeOf returns the size of a page with these clients' records, in octets.
func sizeOf(items []item) int {
	size := pageHeader
	for i := range items {
		size += items[i].need()
	}
	return size
}

// fill replaces everything in the page by these clients' records, which must not lie in the page itself.
func (t *tree) fill(pg page, items []item) {
	pg.reset(t.epochs.now)
	for i := range items {
		pg.setCount(i + 1)
		pg.store(i, items[i].place, items[i].rec)
	}
	due, newest := pg.bounds(t.history)
	pg.setDue(due)
	pg.setNewest(newest)
}

// refresh sets the bounds along an owned path after its page of records was exchanged.
func (t *tree) refresh(p *path, pg page) {
	due, newest := pg.due(), pg.newest()
	for d := p.depth - 1; d >= 0; d-- {
		n, i := p.nodes[d], p.at[d]
		n.due[i], n.newest[i] = due, newest
		due, newest = n.bounds()
	}
}

// parting returns the shortest lower bound that separates the records of the page right from those of the page left.
func parting(left, right page) (uint64, rest) {
	lh := right.place(0)
	if left == nil {
		return lh, rest{}
	}
	i := left.count() - 1
	if left.place(i) != lh {
		return lh, rest{}
	}
	rec := right.record(0)
	if !left.record(i).isOf(rec.duid()) {
		return lh, rest{duid: string(rec.duid())}
	}
	o := packed(rec.first()).order()
	return lh, rest{duid: string(rec.duid()), order: &o}
}

// addPage puts a new page, whose records belong directly behind those of left, into the tree.
func (t *tree) addPage(pg, left page) {
	lh, r := parting(left, pg)
	c := child{place: lh, rest: r, due: pg.due(), newest: pg.newest(), page: pg}
	rec := pg.record(0)
	k := key{place: lh, duid: rec.duid()}
	if rec.entries() > 0 {
		o := packed(rec.first()).order()
		k.order = &o
	}
	var p path
	if !t.seek(&p, &k) {
		p.nodes[0], p.at[0] = t.root, -1
	}
	t.own(&p)
	t.insertChild(&p, p.depth-1, c)
}

// insertChild puts c behind the page or node that p passes at depth d, in the tree of records. p is no longer valid.
func (t *tree) insertChild(p *path, d int, c child) {
	n, i := p.nodes[d], p.at[d]+1
	t.widen(p, d, c)
	if n.n < fan {
		n.insert(i, c)
		return
	}
	right := t.epochs.newInner()
	mid := fan / 2
	if i == fan {
		mid = fan - fan/8
	}
	n.moveTail(mid, right)
	if i <= mid {
		n.insert(i, c)
	} else {
		right.insert(i-mid, c)
	}
	due, newest := right.bounds()
	rc := child{place: right.place[0], rest: right.get(0).rest, due: due, newest: newest, kid: right}
	if d > 0 {
		up := p.nodes[d-1]
		up.due[p.at[d-1]], up.newest[p.at[d-1]] = n.bounds()
		t.insertChild(p, d-1, rc)
		return
	}
	root := t.epochs.newInner()
	due, newest = n.bounds()
	root.insert(0, child{place: n.place[0], due: due, newest: newest, kid: n})
	root.insert(1, rc)
	t.root = root
	t.height++
}

// widen widens the bounds above depth d, in the tree of records, by those of a new child.
func (t *tree) widen(p *path, d int, c child) {
	for d--; d >= 0; d-- {
		n, i := p.nodes[d], p.at[d]
		n.due[i], n.newest[i] = min(n.due[i], c.due), max(n.newest[i], c.newest)
	}
}
