package leasequery

import (
	"bytes"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// spanReporter makes the reports for a query with a start time or an end time. It reports the clients that have changed in that span of time.
//
// When an address has moved to another client, the ended binding must be sent before the new lease. So the reporter makes two passes over the
// clients. The first pass reports the clients that have lost an address to another client. The second pass reports the rest.
type spanReporter struct {
	changeReporter
	engine       *Engine
	span         changes
	relayData    bool // whether the requestor gets relay data
	isSecondPass bool
	hasArrival   []bool         // whether a lease has moved into a part (see findArrivals); indexed by the part's first entry
	newest       binding.Client // memory for renewLease
}

// newSpanReporter returns a reporter for the given span of time. It also sets f.now to the time of the view, so that both passes over the clients
// find the same bindings in force.
func newSpanReporter(e *Engine, f *filter, asked span, relayData bool) *spanReporter {
	f.now = f.view.Clock()
	span := asked.toChanges(f.now)
	return &spanReporter{filter: f, lastChange: span.to, engine: e, span: span, relayData: relayData}
}

// next returns the next report about the selected clients, or nil if the answer must end. outdated is true if the answer must end early. This
// happens when a lease may have been renewed, but the node is not up to date and so cannot check.
func (s *spanReporter) next(clients *selection, clock *clock) (_ *report, outdated bool) {
	for {
		now := clock.tick()
		if !s.parts.next() && !s.nextClient(clients) {
			return nil, false
		}
		if !s.chooseChanged() {
			continue
		}
		s.keepForThisPass()
		if !s.renewLeases(now) { // this comes last: only the view may decide what belongs to which pass
			return nil, true
		}
		if len(s.report.chosen) > 0 {
			return &s.report, false
		}
	}
}

// nextClient goes to the first part of the next client. After the last client of the first pass, it starts the second pass. It returns false when
// the second pass is complete.
func (s *spanReporter) nextClient(clients *selection) bool {
	c := clients.next()
	if c == nil && !s.isSecondPass {
		s.isSecondPass = true
		clients.rewind()
		c = clients.next()
	}
	if c != nil {
		s.divide(c, clients.scopeOf(c.Link))
	}
	return c != nil
}

// hasReport reports whether anything would be sent about a client.
func (s *spanReporter) hasReport(c *binding.Client) bool {
	s.divide(c, scope{})
	for !s.chooseChanged() {
		if !s.parts.next() {
			return false
		}
	}
	s.parts.skipRest()
	return true
}

// divide groups a client's entries into parts by relay chain, and goes to the first part.
func (s *spanReporter) divide(c *binding.Client, scope scope) {
	s.beginClient(c, scope)
	if haveOneChain(c.Entries) {
		s.parts.takeWhole(c)
		return
	}
	s.parts.divide(s.filter, c, func(*binding.Entry) bool { return true })
	s.findArrivals(c.Entries)
}

// findArrivals fills s.hasArrival. An arrival is a lease that has moved into a part from another relay chain during the span of time. A part with an
// arrival must be sent, because the ended binding with the old chain is not sent.
func (s *spanReporter) findArrivals(entries []binding.Entry) {
	s.hasArrival = append(s.hasArrival[:0], make([]bool, len(entries))...)
	for i := range entries {
		if e := &entries[i]; isEnd(e) && s.span.has(e.Change) {
			if lease := s.filter.findInForce(entries, e); lease >= 0 {
				s.hasArrival[s.parts.first[lease]] = true
			}
		}
	}
}

// chooseChanged makes the report about the current part, if the part has changed within the span of time. It returns false if there is nothing to
// send.
func (s *spanReporter) chooseChanged() bool {
	return s.hasChanged() && s.choose(due{leasesUpTo: allChanges.to, ends: s.span, allEnds: s.span})
}

// hasChanged reports whether the current part has changed within the span of time. Three events count: the part's newest change, the ending of a
// binding, and the arrival of a lease from another relay chain.
func (s *spanReporter) hasChanged() bool {
	newest := uint64(0)
	for i := range s.parts.entries {
		e := &s.parts.entries[i]
		if isEnd(e) && s.span.has(e.Change) {
			return true
		}
		newest = max(newest, e.Change)
	}
	return s.span.has(newest) || (s.parts.isDivided && s.hasArrival[s.parts.firstOfCurrent()])
}

// keepForThisPass removes the entries from the report that belong to the other of the two passes (see spanReporter). Normally a whole report belongs
// to one pass. The exception is a client that has both lost an address and taken an address, as when two clients exchange addresses. Its lost
// addresses belong to the first pass, and its other entries belong to the second pass.
func (s *spanReporter) keepForThisPass() {
	r := &s.report
	isLost := func(i int) bool { return isEnd(&r.entries[i]) && s.hasOtherHolder(&r.entries[i], binding.Query{}) }
	isTaken := func(i int) bool {
		return !isEnd(&r.entries[i]) && s.hasOtherHolder(&r.entries[i], binding.Query{Ended: true})
	}
	hasLost := slices.ContainsFunc(r.chosen, isLost)
	hasExchanged := hasLost && !r.allEnded && slices.ContainsFunc(r.chosen, isTaken)
	r.chosen = slices.DeleteFunc(r.chosen, func(i int) bool {
		isForFirstPass := hasLost && (!hasExchanged || isLost(i))
		return isForFirstPass == s.isSecondPass
	})
}

// hasOtherHolder reports whether another client has the address or prefix of e. If q.Ended is set, the ended bindings of other clients also count.
func (s *spanReporter) hasOtherHolder(e *binding.Entry, q binding.Query) bool {
	own := s.parts.client
	for walk := s.walkHolders(e, q); walk.Next(); {
		if walk.Client.Link != own.Link || !bytes.Equal(walk.Client.DUID, own.DUID) {
			return true
		}
	}
	return false
}

// renewLeases updates the report's expired leases from the node's newest state, because they may have been renewed. It returns false if it needs the
// newest state and the node is not up to date.
func (s *spanReporter) renewLeases(now binding.Time) bool {
	r := &s.report
	isOver := func(i int) bool { return !isEnd(&r.entries[i]) && hasRunOut(&r.entries[i], now) }
	if r.allEnded || !slices.ContainsFunc(r.chosen, isOver) {
		return true
	}
	newest, ok := s.engine.Newest()
	if !ok {
		return false
	}
	defer newest.Release()
	r.chosen = slices.DeleteFunc(r.chosen, func(i int) bool { return isOver(i) && !s.renewLease(newest, &r.entries[i]) })
	return true
}

// renewLease updates the lifetimes of the lease e from the newest state. If the lease has ended, its lifetimes are 0. renewLease returns false if
// the lease now belongs to another client or relay. The caller must then leave the lease out.
func (s *spanReporter) renewLease(newest binding.View, e *binding.Entry) bool {
	holder := &s.newest
	if !newest.Select(binding.Query{By: binding.ByAddress, Key: keyOf(e), Only: true}).Next(holder) {
		e.GraceUntil = 0
		return true
	}
	i := slices.IndexFunc(holder.Entries, func(x binding.Entry) bool { return !isEnd(&x) && haveSameKey(&x, e) })
	if i < 0 || !bytes.Equal(holder.DUID, s.report.duid) {
		return false
	}
	renewed := &holder.Entries[i]
	hasLeftQuery := s.filter.matches(e) && !s.filter.matches(renewed)
	hasOtherRelayData := s.relayData && !bytes.Equal(renewed.Chain, e.Chain)
	if hasLeftQuery || hasOtherRelayData {
		return false
	}
	e.LastTransaction = renewed.LastTransaction
	e.Preferred, e.Valid = renewed.Preferred, renewed.Valid
	e.GraceUntil, e.Extended = renewed.GraceUntil, renewed.Extended
	s.report.lastTransaction = max(s.report.lastTransaction, e.LastTransaction)
	return true
}
