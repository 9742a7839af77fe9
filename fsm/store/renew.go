package store

import (
	"bytes"

	"github.com/leasehold/leasehold/fsm/binding"
)

// renew applies a report of a binding that the client already has on the same link. The active entry is at offset off of the record at p.
func (s *Store) renew(src *source, p *path, off int, duid []byte, e *entry) outcome {
	lh := p.place()
	old := p.record().unpack(packed(p.record()[off:]))
	if e.stamp == 0 {
		s.date(e, old.lt, old.stamp)
	}
	if e.ipv4() {
		s.keepInfo(duid, e, &old)
	}
	if !s.leaseWins(src, &old, e, sameTransaction(&old, e)) {
		old = old.clone()
		if old.source == e.source && sameIA(&old, e) {
			s.clients.own(p)
			s.outdated(src, packed(p.record()[off:]), &old, e)
		}
		s.dispute(duid, e, duid, &old)
		k := &known{lh, duid, old}
		s.noteLoser(k, e, sameIA(&old, e))
		if e.ipv4() {
			return s.supplyInfo(k, e)
		}
		return ignored
	}
	if old.source != e.source || src.rival(&old) {
		s.settled(e)
		s.dispute(duid, &old, duid, e)
	}
	if !sameIA(&old, e) {
		old = old.clone()
		s.finish(lh, duid, &old, binding.Reassigned)
		e.mark = s.nextMark(lh)
		s.insert(lh, duid, e)
		s.reportBegin(lh, duid, e)
		s.follow(duid, &old)
		s.follow(duid, e)
		return changed
	}
	src.repeat(&old, e)
	if old.gen != e.gen || old.source != e.source || old.hasSecond() {
		e.second = s.secondOf(e, &old, old.second)
	}
	sameChain := bytes.Equal(old.chain, e.chain)
	sameTexts := sameChain && bytes.Equal(old.name, e.name) && bytes.Equal(old.options, e.options)
	if sameTexts && old.source == e.source && old.stamp == e.stamp && old.preferred == e.preferred && old.valid == e.valid &&
		!s.runsLonger(&old, e) && !old.presumed() {
		if old.gen != e.gen || old.replaced {
			if s.pairs {
				s.reportSettled(duid, &old)
			}
			s.clients.own(p)
			src.restate(packed(p.record()[off:]))
			s.replaceSecond(p, off, duid, &old, e.second)
		}
		return unchanged
	}
	e.mark = s.nextMark(lh)
	s.reportChange(lh, duid, &old, e)
	if !sameTexts || old.source != e.source || old.overdue {
		e.second = e.second.clone()
		s.restate(lh, duid, old.clone(), e, sameChain)
		return changed
	}
	src.stated[old.gen]--
	src.stated[e.gen]++
	s.clients.own(p)
	packed(p.record()[off:]).renew(e)
	s.clients.note(p, e.due(s.history), e.mark)
	s.replaceSecond(p, off, duid, &old, e.second)
	return changed
}

// clockSlack is by how many milliseconds the times of one transaction may differ, if servers and cluster only have slightly different clocks.
const clockSlack = 60_000

// runsLonger reports whether an unchanged lease that is sent again lasts longer than the stored one. This happens if cluster time was
// behind at the first report, and has jumped forward since.
func (s *Store) runsLonger(old, e *entry) bool { return s.judges && e.lt > old.lt+clockSlack }

// stillRuns reports whether the expired lease old is still valid according to e, its source's new report of the same transaction. A lease
// that ended early, and so has until set, does not qualify.
func (s *Store) stillRuns(old, e *entry) bool {
	return old.source == e.source && old.state == binding.Expired && old.until == 0 && e.due(s.history) > s.clock
}

// restate replaces the active binding old with the reported version e. If the relay chain differs, old stays as an end with the state
// Moved.
func (s *Store) restate(lh uint64, duid []byte, old entry, e *entry, sameChain bool) {
	s.links.Acquire(placeLink(lh))
	o := old.order()
	if sameChain {
		s.drop(lh, duid, &o)
	} else {
		s.finish(lh, duid, &old, binding.Moved)
	}
	s.insert(lh, duid, e)
	if len(old.chain) == 0 || len(e.chain) == 0 {
		s.follow(duid, &old)
		s.follow(duid, e)
	}
	s.links.Release(placeLink(lh))
}
