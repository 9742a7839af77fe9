package leasequery

import (
	"bytes"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// entriesPerChange converts the size of a client into work for the limit maxExamined. Reading this many entries counts as examining one change. The
// size matters because a client may have thousands of ended bindings.
const entriesPerChange = 8

// lastReport records what a subscription's most recent report contained. The subscription uses it to avoid sending an ended binding twice. This
// could happen because the report for a change also includes the bindings that ended later in the same second.
type lastReport struct {
	link       binding.LinkID
	duid       []byte
	chain      []byte
	leasesUpTo uint64  // the report contained the bindings in force up to this change number
	endsUpTo   uint64  // the report contained the ended bindings up to this change number
	written    sortKey // the last entry that was sent, if the report needs more messages
}

// reportChange makes the report about the change m, and gives the report to the encoder. It also sets the base time for the report's messages. It
// returns false if there is nothing to send.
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

// resumeReport continues a report that was only partly sent from the previous view. It returns false if nothing is left to send. If the client has
// changed in the meantime, the subscription sends the whole client when it reaches the newer change.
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

// makeReport reads the client of the change s.mark, makes the report, and gives the report to the encoder. It returns false if there is nothing to
// send.
func (s *Subscription) makeReport() bool {
	size, isWhole := s.excerpt.read(s.view, s.mark, &s.client)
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

// chooseEntries chooses which entries of s.client to report for the change s.mark. It considers the changed entry, and the other entries with the
// same relay chain. It returns false if there is nothing to send.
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

// isSentLater reports whether a later report will include the changed lease, so that no report is needed now. This is the case if another entry in
// the same part of the client has a newer change.
//
// The two entries must either both have a relay chain, or both have none. Otherwise they might be in different parts when the later report is made.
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

// isSentAlready reports whether a change can be skipped because it was already sent. Both of these conditions must hold:
//   - The changed entry is an ended binding that the previous report contained.
//   - The entry's part has no changed lease that must still be sent.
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

// needsWholeClient reports whether the report must be made from the whole client instead of an excerpt. This is necessary for the final report about
// a client, because that report contains all of the client's remaining ended bindings.
func (s *Subscription) needsWholeClient() bool {
	r := &s.reporter
	return r.report.allEnded && !slices.ContainsFunc(r.parts.entries, func(e binding.Entry) bool {
		return isEnd(&e) && e.Change > lastEndWith(s.mark) && s.filter.matches(&e) && r.scope.includesEnd(&e)
	})
}

// lastEndWith returns the highest possible change number in the same second as the change m. The client's ended bindings up to this number are sent
// together with m. This saves messages for a client with many ended bindings.
//
// A binding that ended in a later second must not be sent early. The requestor might have a bulk answer from a time between m and the end of the
// binding. That answer would seem newer, so the requestor would restore the lease.
func lastEndWith(m binding.Mark) uint64 { return endOfSecond(binding.ChangeTime(m.Change)) }

// endOfSecond returns the highest possible change number for the one-second interval that contains the time t.
func endOfSecond(t binding.Time) uint64 {
	return binding.ChangesFrom(binding.Time(t.Seconds()+1) * 1000)
}
