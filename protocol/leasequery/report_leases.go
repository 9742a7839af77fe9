package leasequery

import "github.com/leasehold/leasehold/fsm/binding"

// leaseReporter makes the reports for a query without a start time or an end time. These reports contain only bindings in force.
type leaseReporter struct {
	over      Transport
	relayData bool // whether the requestor gets relay data
	parts     parts
	renewals  renewals
	report    report
}

// begin prepares for the first client of a query.
func (l *leaseReporter) begin(over Transport, relayData bool) {
	l.over, l.relayData = over, relayData
	l.parts.skipRest()
}

// next returns the next report about the selected clients, or nil if the answer must end. outdated is true if the answer must end early. This
// happens when a lease may have been renewed, but the node is not up to date and so cannot check.
func (l *leaseReporter) next(s *selection, clock *clock) (_ *report, outdated bool) {
	f := &s.filter
	for {
		f.now = clock.tick()
		if l.parts.hasNext() {
			l.nextPart(f)
		} else if c := s.next(); c != nil {
			l.beginClient(f, c)
		} else {
			return nil, false
		}
		if l.renewals.outdated {
			return nil, true
		}
		if l.chooseBindings(f) {
			return &l.report, false
		}
	}
}

func (l *leaseReporter) nextPart(f *filter) {
	l.parts.next()
	if l.renewals.areNeeded(f.now) {
		l.renewals.renewParts(f, &l.parts)
	}
}

// beginClient prepares l.parts for a new client, and goes to the first part. Normally there is one part for each relay chain of the client. Over
// UDP, only the part that matches the query is used. If a query over UDP gets no relay data, the whole client is one part.
func (l *leaseReporter) beginClient(f *filter, c *binding.Client) {
	if l.renewals.areNeeded(f.now) {
		l.renewals.renewClient(f, c)
	}
	if haveOneChain(c.Entries) || (l.over == UDP && !l.relayData) {
		l.parts.takeWhole(c)
		return
	}
	f.keepPermitted(c)
	if l.over == TCP {
		l.parts.divide(f, c, f.isInForce)
	} else if match, _ := f.findMatch(c); match != nil { // a datagram has room for one part
		l.parts.takePartOf(f, c, match)
	} else {
		l.parts.takeWhole(c)
	}
}

// chooseBindings fills the report from the current part of the client. It adds every binding in force that the requestor may see. It returns false
// if none of these bindings matches the query.
func (l *leaseReporter) chooseBindings(f *filter) bool {
	r := &l.report
	r.begin(&l.parts)
	f.restrictor.forgetChain()
	var match, withOptions, previous *binding.Entry
	matches := false
	for i := range r.entries {
		e := &r.entries[i]
		if !isInForce(e, f.now) || !f.permits(l.parts.client.Link, e) {
			continue
		}
		r.add(i)
		if previous == nil || f.sought.By == binding.ByAddress || !shareChain(previous, e) { // else the result is as for the previous entry
			matches = f.matches(e)
		}
		if matches {
			match = pickNewer(match, e)
		}
		previous, withOptions = e, pickNewerOptions(withOptions, e)
	}
	r.setChainAndOptions(f, match, withOptions)
	return match != nil
}

// forget drops all pointers into the view, and keeps the memory for the next query.
func (l *leaseReporter) forget() {
	l.parts.forget()
	l.report = report{chosen: l.report.chosen}
}
