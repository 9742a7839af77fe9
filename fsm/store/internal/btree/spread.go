package btree

import "github.com/leasehold/leasehold/fsm/store/internal/record"

// Item is a record on its way into a page.
type Item struct {
	Place uint64
	Rec   record.Record
}

// Need returns the octets that the record takes in a page.
func (it *Item) Need() int { return len(it.Rec) + slotSize }

const pageRoom = pageSize - pageHeader

// spread stores a record when the page at p has no room for it. It inserts the record at p or, if replace is true, replaces the record there. It
// distributes the records of this page and its neighbours evenly, and adds a page if they are nearly full.
func (t *Tree) spread(p *Path, add Item, replace bool) {
	d := p.Depth - 1
	n := p.Nodes[d]
	from, to := p.At[d], p.At[d]+1
	appending := !replace && p.Slot == p.Page.Count() && t.last(p)
	if !appending && fits(len(add.Rec)) {
		from = max(0, min(p.At[d]-window/2, n.N-window))
		to = min(from+window, n.N)
	}
	// The records are copied first. Then pages that no view sees can be reused; these are in the processor's caches, and new ones are not.
	items, old, copied := t.items[:0], t.old[:0], t.copied[:0]
	for i := from; i < to; i++ {
		pg := n.Pages[i]
		old = append(old, pg)
		at := -1
		if i == p.At[d] {
			at = p.Slot
		}
		copied = append(copied, pg...)
		items = Page(copied[len(copied)-len(pg):]).appendItems(items, at, add, replace)
	}
	total := 0
	for i := range items {
		total += items[i].Need()
	}
	t.items, t.old, t.copied = items, old, copied

	pages := max(1, (total+fullPage-1)/fullPage)
	for range to - from - 1 {
		n.remove(from + 1)
	}
	p.At[d] = from
	var left Page
	for len(items) > 0 {
		target := FillPage // records that come in order leave full pages
		if !appending {
			target = total / pages
			pages = max(1, pages-1)
		}
		k := cut(items, target)
		for i := range k {
			total -= items[i].Need()
		}
		pg := t.pageFor(items[:k], &old)
		items = items[k:]
		if left == nil {
			n.Pages[from] = pg
			t.refresh(p, pg)
		} else {
			t.addPage(pg, left)
		}
		left = pg
	}
	for _, pg := range old {
		t.Epochs.dropPage(pg)
	}
	clear(t.items)
	clear(t.old)
}

// appendItems appends the page's records to items, and inserts one new item at the given slot. If replace is true, it omits the record that was in
// that slot. With the slot -1 it inserts nothing.
func (p Page) appendItems(items []Item, at int, add Item, replace bool) []Item {
	for i := range p.Count() {
		if i == at {
			items = append(items, add)
			if replace {
				continue
			}
		}
		items = append(items, Item{p.Place(i), p.Record(i)})
	}
	if at == p.Count() {
		items = append(items, add)
	}
	return items
}

// last reports whether p is at the last page of the tree.
func (t *Tree) last(p *Path) bool {
	for d := range p.Depth {
		if p.At[d]+1 < p.Nodes[d].N {
			return false
		}
	}
	return true
}

// cut returns how many records go into the next page: as many as fit and come closest to target octets. A record that needs an oversized
// page is alone in it.
func cut(items []Item, target int) int {
	n, size := 0, 0
	for n < len(items) && fits(len(items[n].Rec)) {
		need := items[n].Need()
		if n > 0 && (size+need > pageRoom || size+need/2 > max(target, 1)) {
			break
		}
		size += need
		n++
	}
	return max(n, 1)
}

// pageFor returns a page with these records. It takes the first page from the list *old, and reuses it if it has the right size and no view sees it.
// Otherwise it drops that page, and makes a new one.
func (t *Tree) pageFor(items []Item, old *[]Page) Page {
	if len(*old) > 0 {
		pg := (*old)[0]
		*old = (*old)[1:]
		if sizeOf(items) <= pageSize && len(pg) == pageSize && !t.Epochs.shared(pg.epoch()) {
			t.fill(pg, items)
			return pg
		}
		t.Epochs.dropPage(pg)
	}
	return t.PageOf(items)
}

// PageOf returns a new page with these records.
func (t *Tree) PageOf(items []Item) Page {
	pg := t.Epochs.newPage(sizeOf(items))
	t.fill(pg, items)
	return pg
}

// sizeOf returns the size of a page with these clients' records, in octets.
func sizeOf(items []Item) int {
	size := pageHeader
	for i := range items {
		size += items[i].Need()
	}
	return size
}

// fill replaces everything in the page by these clients' records, which must not lie in the page itself.
func (t *Tree) fill(pg Page, items []Item) {
	pg.reset(t.Epochs.now)
	for i := range items {
		pg.setCount(i + 1)
		pg.store(i, items[i].Place, items[i].Rec)
	}
	due, newest := pg.bounds(t.History)
	pg.setDue(due)
	pg.setNewest(newest)
}

// refresh updates the bounds on a writable path, after its page was replaced by pg.
func (t *Tree) refresh(p *Path, pg Page) {
	due, newest := pg.Due(), pg.Newest()
	for d := p.Depth - 1; d >= 0; d-- {
		n, i := p.Nodes[d], p.At[d]
		n.due[i], n.Newest[i] = due, newest
		due, newest = n.bounds()
	}
}

// Parting returns the shortest lower bound that separates the records of the page right from those of the page left.
func Parting(left, right Page) (uint64, rest) {
	place := right.Place(0)
	if left == nil {
		return place, rest{}
	}
	i := left.Count() - 1
	if left.Place(i) != place {
		return place, rest{}
	}
	rec := right.Record(0)
	if !left.Record(i).IsOf(rec.DUID()) {
		return place, rest{duid: string(rec.DUID())}
	}
	o := record.Packed(rec.First()).Order()
	return place, rest{duid: string(rec.DUID()), order: &o}
}

// addPage inserts the new page pg into the tree, directly after its left neighbour. That neighbour is nil if the tree is empty.
func (t *Tree) addPage(pg, left Page) {
	place, r := Parting(left, pg)
	c := Child{Place: place, Rest: r, Due: pg.Due(), Newest: pg.Newest(), Page: pg}
	rec := pg.Record(0)
	k := record.Key{Place: place, DUID: rec.DUID()}
	if rec.Entries() > 0 {
		o := record.Packed(rec.First()).Order()
		k.Order = &o
	}
	var p Path
	if !t.Seek(&p, &k) {
		p.Nodes[0], p.At[0] = t.Root, -1
	}
	t.MakeWritable(&p)
	t.insertChild(&p, p.Depth-1, c)
}

// insertChild inserts c after p's child at depth d, and splits full nodes. p is invalid afterwards.
func (t *Tree) insertChild(p *Path, d int, c Child) {
	n, i := p.Nodes[d], p.At[d]+1
	t.widen(p, d, c)
	if n.N < fan {
		n.insert(i, c)
		return
	}
	right := t.Epochs.newInner()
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
	rc := Child{Place: right.Place[0], Rest: right.get(0).Rest, Due: due, Newest: newest, kid: right}
	if d > 0 {
		up := p.Nodes[d-1]
		up.due[p.At[d-1]], up.Newest[p.At[d-1]] = n.bounds()
		t.insertChild(p, d-1, rc)
		return
	}
	root := t.Epochs.newInner()
	due, newest = n.bounds()
	root.insert(0, Child{Place: n.Place[0], Due: due, Newest: newest, kid: n})
	root.insert(1, rc)
	t.Root = root
	t.Height++
}

// widen updates the earliest due time and the newest change in the nodes of p above depth d, to include the new child c.
func (t *Tree) widen(p *Path, d int, c Child) {
	for d--; d >= 0; d-- {
		n, i := p.Nodes[d], p.At[d]
		n.due[i], n.Newest[i] = min(n.due[i], c.Due), max(n.Newest[i], c.Newest)
	}
}

// joinPage merges the nearly empty page at p with a neighbour of the same parent, if both fit well into one.
func (t *Tree) joinPage(p *Path) {
	d := p.Depth - 1
	n, i := p.Nodes[d], p.At[d]
	if i+1 == n.N {
		i--
	}
	if i < 0 || i+1 >= n.N {
		return
	}
	left, right := n.Pages[i], n.Pages[i+1]
	if len(left) != pageSize || len(right) != pageSize || left.used()+right.used()-pageHeader > pageSize*3/4 {
		return
	}
	items := t.items[:0]
	for _, pg := range []Page{left, right} {
		for j := range pg.Count() {
			items = append(items, Item{pg.Place(j), pg.Record(j)})
		}
	}
	t.items = items
	joined := t.PageOf(items)
	clear(t.items)
	n.Pages[i] = joined
	p.At[d] = i
	t.refresh(p, joined)
	t.Epochs.dropPage(left)
	t.Epochs.dropPage(right)
	p.At[d] = i + 1
	t.removeChild(p, d)
}
