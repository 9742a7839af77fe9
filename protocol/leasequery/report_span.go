package leasequery

import (
	"bytes"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// spanReporter makes the reports of a query with a start time or an end time. It reports the clients that have changed in that span of time.
//
// When an address has moved to another client, the end of the old lease must be sent before the new lease. So there are two passes over the
// clients: the first has those that have lost an address to another client, and the second has the rest.
type spanReporter struct {
	changeReporter
	engine       *Engine
	span         changes
	relayData    bool // whether the requestor gets relay data
	isSecondPass bool
	hasArrival   []bool         // for each part of the client, at the index of its first entry: see findArrivals
	newest       binding.Client // memory for renewLease
}

// newSpanReporter sets the time of f to that of its view, so that both passes find the same bindings in force.
func newSpanReporter(e *Engine, f *filter, asked span, relayData bool) *spanReporter {
	f.now = f.view.Clock()
	span := asked.toChanges(f.now)
	return &spanReporter{changeReporter: changeReporter{filter: f, lastChange: span.to}, engine: e, span: span, relayData: relayData}
}

// next returns the next report about the selected clients. Its results are as those of leaseReporter.next.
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

// nextClient goes to the first part of the next client. It returns false after the second pass.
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

// divide divides a client into parts, and goes to the first.
func (s *spanReporter) divide(c *binding.Client, scope scope) {
	s.beginClient(c, scope)
	if haveOneChain(c.Entries) {
		s.parts.takeWhole(c)
		return
	}
	s.parts.divide(s.filter, c, func(*binding.Entry) bool { return true })
	s.findArrivals(c.Entries)
}

// findArrivals marks the parts into which a lease has moved from another relay chain during the span. The end at the old chain is not sent, so the
// new part must be.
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

// chooseChanged makes the report about the current part. It returns false if there is nothing to send.
func (s *spanReporter) chooseChanged() bool {
	return s.hasChanged() && s.choose(due{leasesUpTo: allChanges.to, ends: s.span, allEnds: s.span})
}

// hasChanged reports whether the current part has its newest change, an end, or an arrival within the span.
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

// keepForThisPass removes from the report what belongs to the other pass. If two clients have exchanged addresses, each has both lost and taken
// one. The first pass then has only the lost addresses.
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

// hasOtherHolder reports whether another client has the address or prefix of an entry. With q.Ended, a client that once had it counts too.
func (s *spanReporter) hasOtherHolder(e *binding.Entry, q binding.Query) bool {
	own := s.parts.client
	for walk := s.walkHolders(e, q); walk.Next(); {
		if walk.Client.Link != own.Link || !bytes.Equal(walk.Client.DUID, own.DUID) {
			return true
		}
	}
	return false
}

// renewLeases looks up the report's leases in the node's newest state, if they have run out by now. It returns false if the node is not up to date.
func (s *spanReporter) renewLeases(now binding.Time) bool {
	r := &s.report
	isOver := func(i int) bool { return !isEnd(&r.entries[i]) && hasRunOut(&r.entries[i], now) }
	if s.engine.history == nil || r.allEnded || !slices.ContainsFunc(r.chosen, isOver) {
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

// renewLease gives a lease its lifetimes from the newest state; they are 0 if it has ended. It returns false if the lease must be left out,
// because it now belongs to another client or relay.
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
