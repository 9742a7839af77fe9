package store

import (
	"bytes"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Maintain does the work of one tick. It ends expired bindings, and sweeps the bindings that a resync did not list. It deletes ended
// bindings that are too old for the history. After a change of link definitions, it removes retired links and moves bindings to their
// new links. The argument limit bounds the number of entries that Maintain changes. The result more reports whether work remains.
func (s *Store) Maintain(index uint64, clock binding.Time, limit int) (c Counts, more bool) {
	s.begin(index, clock)
	defer s.mu.Unlock()
	left, horizon := limit, s.horizon()
	for ; left > 0; left-- {
		d, ok := s.nextDue(horizon)
		if !ok {
			break
		}
		s.settleDue(d, &c)
	}
	for _, src := range s.sources {
		if src.sweeping && left > 0 {
			left -= s.sweep(src, left, &c)
		}
		if s.proves && left > 0 {
			left -= s.endOverdue(src, left, &c)
		}
		if s.pairs {
			s.reviewCoverage(src, src.proof.pushed) // no look comes for a pushed list, nor while all agents are away
		}
	}
	if s.pairs && left > 0 {
		s.patrolLeases(left, &c)
	}
	if s.level >= boundedLevel { // only the review moves bindings, so it gets a budget that sweeps cannot use up
		left = min(limit, reviewLimit)
	}
	s.removeLinks(min(limit*reviewShare, retireLimit))
	s.relinked = false
	s.review(left)
	_, more = s.links.Review()
	more = more || s.patrol.underWay()
	for _, src := range s.sources {
		more = more || src.sweeping || s.retiring(src) || src.proof.overdue.walking
	}
	if !more {
		_, more = s.nextDue(horizon)
	}
	return c, more
}

// nextDue finds the first entry that is due by the given time. It searches in key order, which does not depend on the page layout, so the result is the same
// on every node. On the way, it recomputes the bounds of pages in which nothing is due.
func (s *Store) nextDue(by binding.Time) (move, bool) {
	var p path
	for s.clients.seekDue(&p, by) {
		for i := range p.page.count() {
			r := p.page.record(i)
			for e := range r.all {
				if e.due(s.history) <= by {
					return move{p.page.place(i), bytes.Clone(r.duid()), e.order()}, true
				}
			}
		}
		s.clients.own(&p)
		s.clients.tighten(&p)
	}
	return move{}, false
}

// settleDue expires an active binding, or prunes an end.
func (s *Store) settleDue(d move, c *Counts) {
	if d.order.mark != 0 {
		if s.drop(d.place, d.duid, &d.order) {
			s.historySince = max(s.historySince, markTime(d.order.mark)+1)
			s.forgotten = max(s.forgotten, d.order.mark)
			c.Pruned++
		}
		return
	}
	if s.expire(d) {
		c.Expired++
	}
}

// finishAt ends a binding for a reason that no source reported, such as an expiry or a sweep.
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
