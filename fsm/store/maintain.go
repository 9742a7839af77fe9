package store

import (
	"bytes"

	"github.com/leasehold/leasehold/fsm/binding"
)

// sweepShare is how many entries a sweep looks at for each one that a call of Maintain may touch.
const sweepShare = 16

// Maintain ends the bindings whose valid lifetime has run out by the clock, removes what a full resync no longer had, and
// forgets the ends that are older than the history, and moves what a changed link may have moved. It touches at most limit entries
// and reports whether more is due.
func (s *Store) Maintain(index uint64, clock binding.Time, limit int) (c Counts, more bool) {
	s.begin(index, clock)
	defer s.mu.Unlock()
	left := limit
	for ; left > 0; left-- {
		d, ok := s.nextDue()
		if !ok {
			break
		}
		s.settleDue(d, &c)
	}
	for _, src := range s.sources {
		if src.sweeping && left > 0 {
			left -= s.sweep(src, left, &c)
		}
	}
	s.review(left)
	_, more = s.links.Review()
	for _, src := range s.sources {
		more = more || src.sweeping
	}
	if !more {
		_, more = s.nextDue()
	}
	return c, more
}

// nextDue finds the first entry that is due, in the order of the tree whatever its pages, so that the outcome is the same on
// every node. On its way it makes exact what the nodes say of pages in which nothing is due.
func (s *Store) nextDue() (move, bool) {
	var p path
	for s.clients.seekDue(&p, s.clock) {
		for i := range p.page.count() {
			r := p.page.record(i)
			for e := range r.all {
				if e.due(s.history) <= s.clock {
					return move{p.page.place(i), bytes.Clone(r.duid()), e.order()}, true
				}
			}
		}
		s.clients.own(&p)
		s.clients.tighten(&p)
	}
	return move{}, false
}

// settleDue does what is due for one entry.
func (s *Store) settleDue(d move, c *Counts) {
	if d.order.mark != 0 {
		if s.drop(d.place, d.duid, &d.order) {
			s.historySince = max(s.historySince, markTime(d.order.mark)+1)
			s.forgotten = max(s.forgotten, d.order.mark)
			c.Pruned++
		}
		return
	}
	if s.finishAt(d, binding.Expired) {
		c.Expired++
	}
}

// finishAt ends a binding for a reason of the cluster's own.
func (s *Store) finishAt(m move, reason binding.State) bool {
	e, ok := s.entryAt(m)
	if !ok || e.ended() {
		return false
	}
	s.finish(m.place, m.duid, &e, reason)
	s.follow(m.duid, &e)
	return true
}

// entryAt is a copy of the entry that is to be moved or ended.
func (s *Store) entryAt(m move) (e entry, ok bool) {
	var p path
	if !s.locate(&p, m.place, m.duid, &m.order) {
		return e, false
	}
	r := p.record()
	for x := range r.all {
		if o := x.order(); o.compare(&m.order) == 0 {
			return r.unpack(x).clone(), true
		}
	}
	return e, false
}

// sweep removes bindings of the source that its newest full statements lack and have ended, and tells how many of limit it used.
func (s *Store) sweep(src *source, limit int, c *Counts) int {
	var stale, replaced []move
	looked := 0
	more := s.walk(&src.swept, func(lh uint64, r record, e packed) bool {
		looked++
		if e.state() == binding.Active && e.source() == src.number {
			if src.over(e.gen(), e.stamp(), e.valid()) {
				stale = append(stale, move{lh, bytes.Clone(r.duid()), e.order()})
			} else if e.replaced() && src.lacks(e.gen()) {
				replaced = append(replaced, move{lh, bytes.Clone(r.duid()), e.order()})
			} else {
				for _, c := range src.compared {
					c.add(e)
				}
			}
		}
		return len(stale)+len(replaced) < limit && looked < limit*sweepShare
	})
	before := src.bindings
	for _, m := range stale {
		s.finishAt(m, binding.Swept) // and with an address the prefixes that were on its link
	}
	for _, m := range replaced {
		s.finishAt(m, binding.Expired) // as in replaceMissing
	}
	c.Swept += before - src.bindings
	src.sweeping = more
	if !more {
		src.swept, src.sentences = position{}, nil
		src.compareAll()
	}
	return max(len(stale)+len(replaced), looked/sweepShare)
}

// over reports whether the sweep under way ends a binding in force that has the generation, stamp and lifetime.
func (src *source) over(gen uint8, stamp, valid uint32) bool {
	if src.sentences == nil {
		return gen != src.gen
	}
	return src.sentences[gen].ends(stamp, valid)
}

// seekDue leads to the first page with a record that may have something due by the clock.
func (t *tree) seekDue(p *path, clock binding.Time) bool {
	p.depth = t.height
	n := t.root
	for d := 0; ; d++ {
		i := 0
		for i < n.n && n.due[i] > clock {
			i++
		}
		if i == n.n {
			return false
		}
		p.nodes[d], p.at[d] = n, i
		if d == t.height-1 {
			p.page, p.i = n.pages[i], 0
			return true
		}
		n = n.kids[i]
	}
}

// retime makes every bound in the tree of records exact after the history has become shorter.
func (t *tree) retime() {
	var p path
	if !t.seek(&p, &key{}) {
		return
	}
	for ok := p.settle(); ok; ok = p.nextPage() {
		t.own(&p)
		t.tighten(&p)
	}
}

// removeChild takes the page or node that p passes at depth d out of the tree of records. Everything along p is owned; p is no longer
// valid.
func (t *tree) removeChild(p *path, d int) {
	n := p.nodes[d]
	n.remove(p.at[d])
	if d == 0 {
		for t.height > 1 && t.root.n == 1 {
			old := t.root
			t.root = old.kids[0]
			t.height--
			t.epochs.dropInner(old)
		}
		if t.root.n == 0 {
			t.height = 1
		}
		return
	}
	if n.n == 0 {
		t.epochs.dropInner(n)
		t.removeChild(p, d-1)
		return
	}
	for e := d; e > 0; e-- { // up to the root: an old bound would lead seekDue down to a node with nothing due, and it cannot go back
		up, i := p.nodes[e-1], p.at[e-1]
		up.due[i], up.newest[i] = p.nodes[e].bounds()
	}
	if n.n < fan/4 {
		t.joinInner(p, d)
	}
}

// joinInner moves the children of a thinly filled node and of a neighbour together, in the tree of records.
func (t *tree) joinInner(p *path, d int) {
	up, i := p.nodes[d-1], p.at[d-1]
	if i+1 == up.n {
		i--
	}
	if i < 0 || up.kids[i].n+up.kids[i+1].n > fan*3/4 {
		return
	}
	for j := i; j <= i+1; j++ {
		if n := up.kids[j]; t.epochs.shared(n.epoch) {
			c := t.epochs.newInner()
			c.copyFrom(n)
			up.kids[j] = c
			t.epochs.dropInner(n)
		}
	}
	left, right := up.kids[i], up.kids[i+1]
	edge := left.n
	bound := up.get(i + 1)
	right.moveTail(0, left)
	left.place[edge] = bound.place
	left.setRest(edge, bound.rest)
	if bound.rest.duid == "" && left.rests != nil {
		left.rests[edge] = rest{}
	}
	up.due[i], up.newest[i] = left.bounds()
	t.epochs.dropInner(right)
	p.at[d-1] = i + 1
	t.removeChild(p, d-1)
}

// joinPage moves the clients' records of a thinly filled page and of a neighbour below the same node together.
func (t *tree) joinPage(p *path) {
	d := p.depth - 1
	n, i := p.nodes[d], p.at[d]
	if i+1 == n.n {
		i--
	}
	if i < 0 || i+1 >= n.n {
		return
	}
	left, right := n.pages[i], n.pages[i+1]
	if len(left) != pageSize || len(right) != pageSize || left.used()+right.used()-pageHeader > pageSize*3/4 {
		return
	}
	items := t.items[:0]
	for _, pg := range []page{left, right} {
		for j := range pg.count() {
			items = append(items, item{pg.place(j), pg.record(j)})
		}
	}
	t.items = items
	joined := t.pageOf(items)
	clear(t.items)
	n.pages[i] = joined
	p.at[d] = i
	t.refresh(p, joined)
	t.epochs.dropPage(left)
	t.epochs.dropPage(right)
	p.at[d] = i + 1
	t.removeChild(p, d)
}
