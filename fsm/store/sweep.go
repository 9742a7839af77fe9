package store

import (
	"bytes"

	"github.com/leasehold/leasehold/fsm/binding"
)

// sweepShare is how many entries a sweep looks at for each one that a call of Maintain may touch.
const sweepShare = 16

// sweep ends the source's bindings that its newest resyncs omitted and that are known to have ended. It returns how much of limit it used.
func (s *Store) sweep(src *source, limit int, c *Counts) int {
	var stale, replaced, relabelled []move
	looked := 0
	more := s.walk(&src.swept, func(lh uint64, r record, e packed) bool {
		looked++
		if e.state() == binding.Active && e.source() == src.number {
			switch src.stateAfterSweep(e.gen(), e.stamp(), e.valid(), e.replaced()) {
			case binding.Swept:
				stale = append(stale, move{lh, bytes.Clone(r.duid()), e.order()})
			case binding.Expired:
				replaced = append(replaced, move{lh, bytes.Clone(r.duid()), e.order()})
			default:
				s.noteKept(src, e)
				s.reportMissing(src, r, e)
				for _, c := range src.compared {
					c.add(src, r, e)
				}
			}
		}
		if e.state() == binding.Active && src.relabels(r, e) {
			relabelled = append(relabelled, move{lh, bytes.Clone(r.duid()), e.order()})
		}
		return len(stale)+len(replaced)+len(relabelled) < limit && looked < limit*sweepShare
	})
	before := s.sums.live
	for _, m := range stale {
		if !s.pass(src, m) {
			s.finishAt(m, binding.Swept) // ending an address also ends the omitted prefixes that followed it to its link
		}
	}
	for _, m := range replaced {
		s.endReplaced(m)
	}
	for _, m := range relabelled {
		s.edit(m, src.relabel)
	}
	c.Swept += before - s.sums.live
	src.sweeping = more
	if !more {
		src.swept, src.sentences, src.proof.suspicion = position{}, nil, suspicion{}
		src.compareAll()
	}
	return max(len(stale)+len(replaced)+len(relabelled), looked/sweepShare)
}

// relabels reports whether the sweep under way may have to call relabel for a binding in force.
func (src *source) relabels(r record, e packed) bool {
	if src.sentences == nil {
		return false
	}
	reporters := r.second(e)
	for x := range reporters.all {
		if x.source == src.number && (src.sentences[x.gen].merge || src.over(x.gen, e.stamp(), e.valid())) {
			return true
		}
	}
	return e.source() == src.number && src.sentences[e.gen()].merge
}

// relabel updates a binding that survives the sweep. It merges old generations, and removes the source as second reporter of a lease that
// the source no longer has.
func (src *source) relabel(e *entry) {
	if e.source == src.number && src.sentences[e.gen].merge {
		e.gen = src.several()
	}
	var left second
	for x := range e.second.all {
		switch {
		case x.source != src.number:
		case src.over(x.gen, e.stamp, e.valid):
			continue
		case src.sentences[x.gen].merge:
			x.gen = src.several()
		}
		left.add(x, e.source)
	}
	e.second = left
}

// beginSweep begins a sweep, or restarts the one that is under way. That alone ends no lease.
func (src *source) beginSweep() {
	if src.sweeping, src.swept = true, (position{}); src.sentences == nil {
		src.sentences = new([256]sentence)
	}
}

// stateAfterSweep returns the state that the running sweep gives an active binding: Swept, Expired, or Active. A lease that its server may only
// have lost expires if something else shows that it has ended: see replaceMissing and withdrawClaim.
func (src *source) stateAfterSweep(gen uint8, stamp, valid uint32, replaced bool) binding.State {
	switch {
	case src.over(gen, stamp, valid):
		return binding.Swept
	case replaced && src.lacks(gen):
		return binding.Expired
	}
	return binding.Active
}

// over reports whether the sweep under way ends a binding in force that has the generation, stamp and lifetime.
func (src *source) over(gen uint8, stamp, valid uint32) bool {
	if src.sentences == nil {
		return gen != src.gen
	}
	return src.sentences[gen].ends(stamp, valid)
}
