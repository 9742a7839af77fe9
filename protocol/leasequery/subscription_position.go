package leasequery

import (
	"github.com/leasehold/leasehold/fsm/binding"
)

const (
	feedPage    = 256  // how many changes are read from the feed at once: 4 KiB in each subscription
	historyPage = 4096 // how many old changes are read at once: 64 KiB, only while a subscription catches up
	maxExamined = 1024 // how many changes one call of Next examines, at most
)

func (s *Subscription) hasView() bool { return s.view != nil }

// takeView takes the node's newest view. If the subscription cannot continue in this view without missing changes, the next message reports
// DataMissing.
func (s *Subscription) takeView() {
	if s.askDispatcher(); s.behind {
		s.readOldChanges()
	}
	s.changed = s.engine.state.Feed().Changed()
	s.view = s.engine.state.Latest()
	s.filter.view, s.clock = s.view, s.view.Clock()
	s.filter.restrictor.forgetLink()
	s.excerpt.isCurrent, s.links.knowsEnds = false, false
	if s.missing != "" {
		// DataMissing is already pending. Still update the links, because the later messages must use the links of this view.
		s.links.update(s.view, s.position, s.isMidClient)
		return
	}
	switch {
	case s.view.Change() < s.newest:
		s.markDataMissing(lostState, "this server has gone back to an older state")
	case s.position < s.view.HistoryAfter():
		s.markDataMissing(lostMidway, "changes before base time %d are no longer kept", baseTimeAbove(s.view.HistorySince()))
	case s.links.update(s.view, s.position, s.isMidClient):
		s.markDataMissing(lostLinks, "the link-address %v now selects other links", s.links.address)
	case s.isMidClient:
		s.isMidClient = s.resumeReport()
	}
	s.newest = s.view.Change()
}

// findNextReport advances the position to the next change that must be sent, and prepares the report for that change. It returns false if it finds
// no such change. One call examines at most maxExamined changes.
func (s *Subscription) findNextReport() bool {
	for s.examined = 0; s.examined < maxExamined; s.examined++ {
		s.passOver()
		m, ok := s.peekChange()
		if !ok && !s.hasView() {
			return false
		}
		if !ok {
			s.waiting = true
			if s.position >= s.view.Change() || len(s.marks) > s.next {
				s.seen = max(s.seen, s.view.Clock())
				s.position = max(s.position, binding.ChangesFrom(s.view.Clock()))
			}
			return false
		}
		if s.catchingUp && m.Change > s.target {
			return false
		}
		s.next++
		s.position, s.seen = m.Change, max(s.seen, binding.ChangeTime(m.Change))
		isOfOtherRelay := s.relay != 0 && s.engine.relays.isOfOther(m.Change, s.relay)
		if isOfOtherRelay || s.links.excludes(s.view, m) {
			continue
		}
		if n := s.reportOrCopy(m); n > 0 {
			s.sent.add(1, n)
			return true
		}
	}
	return false
}

// hasCaughtUp reports whether the subscription has sent all changes that were made before the subscription was accepted.
func (s *Subscription) hasCaughtUp() bool {
	return s.position >= s.target || (s.next < len(s.marks) && s.marks[s.next].Change > s.target)
}

// peekChange returns the next change, without consuming it. ok is false if there is no next change, or if the view does not contain that change yet.
func (s *Subscription) peekChange() (m binding.Mark, ok bool) {
	if s.next == len(s.marks) {
		s.readFeed()
	}
	if s.next == len(s.marks) || s.marks[s.next].Change > s.view.Change() {
		return binding.Mark{}, false
	}
	return s.marks[s.next], true
}

// readFeed reads the next changes from the feed into s.marks. If the feed has already dropped these changes, readFeed releases the view. The next
// call of takeView then reads the changes from Engine.past.
func (s *Subscription) readFeed() {
	s.position = max(s.position, min(s.upTo, s.view.Change()))
	s.dropMarks()
	marks, ok := s.engine.state.Feed().After(s.position, s.page[:0])
	if !ok {
		s.behind = true
		s.Pause()
		return
	}
	s.marks = marks
	s.forgetPast()
}

// dropMarks forgets the changes that were read ahead.
func (s *Subscription) dropMarks() {
	s.marks, s.next = s.marks[:0], 0
	s.upTo, s.behind = 0, false
}

// readOldChanges reads the next changes from Engine.past into s.marks. This may take a long time, so call it only while the subscription holds no
// view.
func (s *Subscription) readOldChanges() {
	past := &s.engine.past
	if !s.recalling {
		s.recalling = true
		past.enter()
	}
	if cap(s.marks) < historyPage {
		s.marks = make([]binding.Mark, 0, historyPage)
	}
	s.behind, s.next = false, 0
	if s.marks, s.upTo = past.take(s.engine.state, s.position, s.marks[:0]); len(s.marks) == 0 {
		s.position, s.upTo = max(s.position, s.upTo), 0
	}
}

// forgetPast tells Engine.past that this subscription no longer needs old changes.
func (s *Subscription) forgetPast() {
	if s.behind = false; s.recalling {
		s.recalling = false
		s.engine.past.leave()
	}
}
