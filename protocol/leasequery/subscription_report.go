package leasequery

import (
	"bytes"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// entriesPerChange is how many entries of a client count as one change for maxExamined. A client may have thousands of ends.
const entriesPerChange = 8

// lastReport describes the last report that a subscription has made. A report has all ends of one second, so the next changes may be sent already.
type lastReport struct {
	link       binding.LinkID
	duid       []byte
	chain      []byte
	leasesUpTo uint64  // it had the bindings in force up to this change
	endsUpTo   uint64  // it had the ends up to this change
	written    sortKey // the last entry that was sent, if the report needs more messages
}

// reportChange gives the encoder the report about a change, and sets the base time of its messages. It returns false if there is nothing to send.
func (s *Subscription) reportChange(m binding.Mark) bool {
	changed := binding.ChangeTime(m.Change)
	s.mark, s.filter.now = m, changed
	if s.catchingUp || m.Change == s.view.Change() { // later changes are sent too, or there are none
		s.filter.now = s.clock
	}
	if !s.makeReport() {
		return false
	}
	// A requestor may get only the first of several messages. If it resumes from that base time, it must get this change again.
	if !s.catchingUp && s.filter.now > changed && !s.encoder.fitsOneMessage() {
		if s.filter.now = changed; !s.makeReport() {
			return false
		}
	}
	s.messages.setBaseTime(s.filter.now)
	s.last.link = s.client.Link
	s.last.duid = append(s.last.duid[:0], s.client.DUID...)
	s.last.chain = append(s.last.chain[:0], s.reporter.parts.chain...)
	s.last.leasesUpTo, s.last.endsUpTo = m.Change, min(lastEndWith(m), s.view.Change())
	return true
}

// resumeReport goes on with a client that was only partly sent from the previous view. It returns false if nothing is left. If the client has
// changed since, it is sent whole at that newer change.
func (s *Subscription) resumeReport() bool {
	if s.catchingUp {
		s.filter.now = s.clock
	}
	s.messages.setBaseTime(s.filter.now)
	if !s.makeReport() {
		s.last.endsUpTo = 0 // the ends that were not sent now need their own messages
		return false
	}
	s.encoder.skipUpTo(s.last.written)
	return s.encoder.hasRest()
}

// makeReport reads the client of the change s.mark, and gives the encoder its report. It returns false if there is nothing to send.
func (s *Subscription) makeReport() bool {
	size, isWhole := s.excerpt.read(&s.view, s.mark, &s.client)
	if sought := &s.filter.sought; size == 0 || (sought.By == binding.ByClientID && !bytes.Equal(s.client.DUID, sought.Value)) {
		return false
	}
	s.examined += size / entriesPerChange
	found := s.chooseEntries()
	if !isWhole && s.needsWholeClient() {
		found = s.view.At(s.mark, &s.client) && s.chooseEntries()
	}
	if found {
		s.encoder.begin(&s.reporter.report)
	}
	return found
}

// chooseEntries makes the report about the changed entry of s.client, and the other entries with the same relay chain.
func (s *Subscription) chooseEntries() bool {
	c, change := &s.client, s.mark.Change
	s.filter.sought.Links = s.links.selected
	s.reporter.beginClient(c, s.links.scopeOf(c.Link, change))
	changed := findChange(c.Entries, change)
	if changed == nil { // the requestor may not see it
		return false
	}
	if s.relay != 0 {
		s.engine.relays.note(changed)
	}
	s.reporter.parts.takePartOf(&s.filter, c, changed)
	if s.isSentLater(changed) || s.isSentAlready(changed) {
		return false
	}
	return s.reporter.choose(due{leasesUpTo: change, ends: changes{change, lastEndWith(s.mark)}, allEnds: changes{change, allChanges.to}})
}

// isSentLater reports whether a changed lease can wait, because its part has a later change. Entries with and without a relay chain do not wait
// for each other: they may be in different parts by then.
func (s *Subscription) isSentLater(changed *binding.Entry) bool {
	if isEnd(changed) {
		return false
	}
	entries := s.reporter.parts.entries
	for i := range entries {
		if e := &entries[i]; e.Change > changed.Change && (len(e.Chain) > 0) == (len(changed.Chain) > 0) {
			return true
		}
	}
	return false
}

// isSentAlready reports whether a change is an end that the last report had, and no lease has to be sent with it.
func (s *Subscription) isSentAlready(changed *binding.Entry) bool {
	p, last := &s.reporter.parts, &s.last
	if !isEnd(changed) || s.isMidClient || changed.Change > last.endsUpTo {
		return false
	}
	if len(changed.Chain) == 0 && p.isDivided { // it may have been in another part then
		return false
	}
	isSamePart := s.client.Link == last.link && bytes.Equal(s.client.DUID, last.duid) && bytes.Equal(p.chain, last.chain)
	unsent := changes{last.leasesUpTo + 1, changed.Change}
	return isSamePart && !slices.ContainsFunc(p.entries, func(e binding.Entry) bool { return !isEnd(&e) && unsent.has(e.Change) })
}

// needsWholeClient reports whether an excerpt is not enough for the report. That is so for the last report about a client, which has all its
// remaining ends.
func (s *Subscription) needsWholeClient() bool {
	r := &s.reporter
	return r.report.allEnded && !slices.ContainsFunc(r.parts.entries, func(e binding.Entry) bool {
		return isEnd(&e) && e.Change > lastEndWith(s.mark) && s.filter.matches(&e) && r.scope.includesEnd(&e)
	})
}

// lastEndWith returns the number of the last end that is sent together with a change: the last in the same second. This saves messages for a
// client with many ends. A later end must not be sent early: a bulk answer from a second in between would seem newer, and bring the lease back.
func lastEndWith(m binding.Mark) uint64 { return endOfSecond(binding.ChangeTime(m.Change)) }

// endOfSecond returns the highest number that a change in the second of t can have.
func endOfSecond(t binding.Time) uint64 {
	return binding.ChangesFrom(binding.Time(t.Seconds()+1) * 1000)
}
