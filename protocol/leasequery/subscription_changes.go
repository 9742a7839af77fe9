package leasequery

import "github.com/leasehold/leasehold/fsm/binding"

const (
	feedPage    = 256  // marks that are read from the feed at once: 4 KiB in each subscription
	historyPage = 4096 // marks that are read at once from the past, for changes that the feed no longer has: 64 KiB until it has them
	lookAt      = 1024 // changes that one call looks at, at most
	// entriesALook is how many entries of a client are as much work as another change: one may have thousands of ends.
	entriesALook = 8
)

// lastTold is the last client that a subscription sent, and what it sent of it. Ends that were sent early are then not sent again in their
// own place.
type lastTold struct {
	link  binding.LinkID
	duid  []byte // of up to 130 octets
	chain []byte // the relay chain of the bindings that were sent
	live  uint64 // bindings in force that changed after this were not sent
	ends  uint64 // ends up to this were sent
}

// look takes the newest view for the subscription, after reading old changes that the feed no longer has.
func (s *Subscription) look() {
	if s.askDispatcher(); s.behind {
		s.recall()
	}
	s.changed = s.history.Feed().Changed()
	s.view = s.history.Latest()
	s.answer.view, s.clock = s.view, s.view.Clock()
	s.answer.restrictor.renew()
	s.excerpt.current, s.endedKnown = false, false
	if s.missing != "" {
		s.linksDiffer() // further messages are about the links of this view
		return
	}
	switch {
	case s.view.Change() < s.newest:
		s.lose(lostState, "this server has gone back to an older state")
	case s.position < s.view.HistoryAfter():
		s.lose(lostMidway, "changes before base time %d are no longer kept", baseTimeAbove(s.view.HistorySince()))
	case s.linksDiffer():
		s.lose(lostLinks, "the link-address %v now selects other links", s.linkAddress)
	case s.answer.pending:
		s.answer.pending = s.again()
	}
	s.newest = s.view.Change()
}

// advance finds the next change that the subscription must send.
func (s *Subscription) advance() bool {
	for s.looked = 0; s.looked < lookAt; s.looked++ {
		s.passOver()
		m, ok := s.peek()
		if !ok && s.view == nil {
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
		if s.relay != 0 && s.answer.engine.relays.others(m.Change, s.relay) || s.offLinks(m) {
			continue
		}
		if n := s.examineShared(m); n > 0 {
			s.answer.clients++
			s.answer.bindings += uint64(n)
			return true
		}
	}
	return false
}

// caughtUp reports whether the subscription has sent everything that had changed when it was accepted.
func (s *Subscription) caughtUp() bool {
	return s.position >= s.target || s.next < len(s.marks) && s.marks[s.next].Change > s.target
}

// peek returns the next change after the position that the view contains.
func (s *Subscription) peek() (m binding.Mark, ok bool) {
	if s.next == len(s.marks) && !s.fill() || s.next == len(s.marks) || s.marks[s.next].Change > s.view.Change() {
		return binding.Mark{}, false
	}
	return s.marks[s.next], true
}

// fill reads the next changes from the feed. When the feed no longer has them, it releases the view and returns false: recall must read
// them first, which may take time.
func (s *Subscription) fill() bool {
	s.position, s.upTo = max(s.position, min(s.upTo, s.view.Change())), 0
	s.next = 0
	marks, ok := s.history.Feed().After(s.position, s.page[:0])
	if !ok {
		s.marks, s.behind = s.marks[:0], true
		s.Pause()
		return false
	}
	s.marks = marks
	s.forgetPast()
	return true
}

// recall reads the next old changes from the past that all subscriptions of the engine share. Call it only without a view.
func (s *Subscription) recall() {
	past := &s.answer.engine.past
	if !s.recalling {
		s.recalling = true
		past.enter()
	}
	if cap(s.marks) < historyPage {
		s.marks = make([]binding.Mark, 0, historyPage)
	}
	s.behind, s.next = false, 0
	if s.marks, s.upTo = past.take(s.history, s.position, s.marks[:0]); len(s.marks) == 0 {
		s.position, s.upTo = max(s.position, s.upTo), 0
	}
}

// forgetPast says that this subscription no longer reads the shared past.
func (s *Subscription) forgetPast() {
	if s.behind = false; s.recalling {
		s.recalling = false
		s.answer.engine.past.leave()
	}
}

// examine finds out what to send for a change.
func (s *Subscription) examine(m binding.Mark) bool {
	a := &s.answer
	s.mark = m
	a.now = binding.ChangeTime(m.Change)
	if s.catchingUp || m.Change == s.view.Change() { // later changes are sent too, or there are none
		a.now = s.clock
	}
	if !s.choose() {
		return false
	}
	p := &a.current
	if last := binding.ChangeTime(m.Change); !s.catchingUp && a.now > last && !a.fits() { // a requestor that gets only some of the messages
		a.now = last // must get the others when it continues from there
		if !s.choose() {
			return false
		}
	}
	a.baseAt = a.now
	s.last.link, s.last.live, s.last.ends = p.client.Link, m.Change, min(s.endsTo(), s.view.Change())
	s.last.duid, s.last.chain = append(s.last.duid[:0], p.client.DUID...), append(s.last.chain[:0], p.chain...)
	return true
}

// choose looks at the client of the change s.mark: at its bindings with the same relay chain as the changed one.
func (s *Subscription) choose() bool {
	size, whole, ok := s.read()
	if !ok || !s.isAsked() {
		return false
	}
	s.looked += size / entriesALook
	chosen := s.chooseOf()
	if whole || !s.needsRest() {
		return chosen
	}
	return s.view.At(s.mark, &s.answer.current.client) && s.chooseOf()
}

// isAsked reports whether a subscription by client-id is about the current client.
func (s *Subscription) isAsked() bool {
	a := &s.answer
	return a.selection.By != binding.ByClientID || string(a.current.client.DUID) == string(a.selection.Value)
}

// chooseOf is choose for the client that was read.
func (s *Subscription) chooseOf() bool {
	a, p := &s.answer, &s.answer.current
	c := &p.client
	p.exit = false
	a.keepPermitted(&p.client)
	i := 0
	for i < len(c.Entries) && c.Entries[i].Change != s.mark.Change {
		i++
	}
	if i == len(c.Entries) { // the requestor may not see it
		return false
	}
	if s.relay != 0 {
		a.engine.relays.note(&c.Entries[i])
	}
	live := c.Entries[i].State == binding.Active
	a.partOf(&c.Entries[i])
	if live && s.changedLater(len(c.Entries[i].Chain) > 0) || !live && (len(c.Entries[i].Chain) > 0 || !s.answer.current.several) && s.toldEarly() {
		return false
	}
	s.placeOnLinks(c.Link)
	// The client may have matched until now because of an end that comes later than those sent here.
	return a.choose(s.mark.Change, changes{s.mark.Change, allChanges.to}, s.endsTo())
}

// changedLater reports whether a binding in force has a later change than s.mark. Then nothing is sent now, because bindings in force are
// sent together at their newest change. Bindings with a relay chain and those without one are checked separately: before the next message
// is made, the client may get another chain, and then the two kinds are no longer sent together.
func (s *Subscription) changedLater(chained bool) bool {
	for i := range s.answer.current.entries {
		if e := &s.answer.current.entries[i]; e.Change > s.mark.Change && chained == (len(e.Chain) > 0) {
			return true
		}
	}
	return false
}

// untold reports whether a binding in force was changed after the number behind, up to s.mark.
func (s *Subscription) untold(behind uint64) bool {
	for i := range s.answer.current.entries {
		if e := &s.answer.current.entries[i]; e.State == binding.Active && e.Change > behind && e.Change <= s.mark.Change {
			return true
		}
	}
	return false
}

// endsTo returns the last change whose end belongs into the current message: the last one in the second of s.mark, which is mostly the
// message's base time. Ends of later seconds would have to be sent again, because a requestor that also asks by bulk may get an answer from
// a second in between, and take it as newer. Without this grouping the many ends of one client would need as many messages.
func (s *Subscription) endsTo() uint64 { return endOfSecond(binding.ChangeTime(s.mark.Change)) }

// endOfSecond returns the last number that a change in the second of t can have.
func endOfSecond(t binding.Time) uint64 {
	return binding.ChangesFrom(binding.Time(t.Seconds()+1) * 1000)
}

// toldEarly reports whether everything about the end s.mark was already sent in the previous message.
func (s *Subscription) toldEarly() bool {
	p := &s.answer.current
	return !s.answer.pending && s.mark.Change <= s.last.ends && p.client.Link == s.last.link && string(p.client.DUID) == string(s.last.duid) &&
		string(p.chain) == string(s.last.chain) && !s.untold(s.last.live)
}

// again continues with a client that was not completely sent when its view was released. It returns false when there is nothing left to
// send: a client that has changed since is sent completely at its newest change.
func (s *Subscription) again() bool {
	a := &s.answer
	p := &a.current
	told := p.told
	if s.catchingUp {
		a.now = s.clock
	}
	a.baseAt = a.now
	if !s.choose() {
		s.last.ends = 0 // those that were still to come have to be sent in their own place
		return false
	}
	for p.untold < len(p.shown) && told.compare(&p.entries[p.shown[p.untold]]) >= 0 {
		p.untold++
	}
	p.told = told
	return p.untold < len(p.shown)
}
