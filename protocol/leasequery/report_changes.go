package leasequery

import (
	"cmp"
	"net/netip"
	"slices"
	"sort"

	"github.com/leasehold/leasehold/fsm/binding"
)

// changeReporter makes the reports for subscriptions, and for queries with a start time or an end time. These reports also contain ended bindings,
// which are sent with lifetimes of 0. RFC 7653 section 7 does not say which entries to send. DESIGN.md explains the rules that are used here.
type changeReporter struct {
	filter         *filter
	isSubscription bool
	lastChange     uint64 // the highest change number within the query's end time; allChanges.to without an end time
	holders        *holders

	// About the current client.
	parts        parts
	scope        scope
	chains       chainSummaries // empty until isLeasedInOtherPart needs them
	hasTemporary bool           // whether the current part has an entry for a temporary address
	report       report
}

// scope limits which entries of a client are reported. It is needed for clients on a link that the query no longer selects. The zero value sets no
// limit.
type scope struct {
	onlyEnds    bool
	linkAddress netip.Addr // if set, only ended bindings with this link-address in their relay chain match the query
}

// includesEnd reports whether the ended binding e is within the scope.
func (s *scope) includesEnd(e *binding.Entry) bool {
	if !s.linkAddress.IsValid() {
		return true
	}
	at, ok := e.Chain.LinkAddress()
	return ok && at == s.linkAddress
}

// beginClient prepares for another client, and removes the entries that the requestor may not see. The caller then sets c.parts.
func (c *changeReporter) beginClient(client *binding.Client, s scope) {
	c.filter.keepPermitted(client)
	c.scope, c.chains = s, c.chains[:0]
	c.report.allEnded = false
}

// due says which entries belong in the current report. It selects the entries by their change numbers.
type due struct {
	leasesUpTo uint64  // bindings in force with a higher change number wait for a later report
	ends       changes // the range of the ended bindings for this report
	allEnds    changes // the range of the ended bindings for this report and for all later reports
}

// choose fills c.report with the entries to send from the current part of the client. It returns false if there is nothing to send.
//
// If a binding in force matches the query, the report contains both bindings in force and ended bindings.
//
// If only ended bindings match the query, the report contains only ended bindings. In that case the requestor keeps the client's other leases until
// their lifetimes expire.
func (c *changeReporter) choose(d due) bool {
	c.report.begin(&c.parts)
	switch m := c.findMatches(d); {
	case m.inForce || (m.runOut != nil && c.isSubscription): // a subscriber keeps a binding that has run out until it gets the end
		c.chooseLeasesAndEnds(d, cmp.Or(m.end, m.laterEnd, m.runOut))
	case m.laterEnd != nil:
		c.chooseEnds(d.ends, cmp.Or(m.end, m.laterEnd))
	case m.end != nil: // this is the last report about the client
		c.chooseEnds(d.allEnds, m.end)
	}
	return len(c.report.chosen) > 0
}

// partMatches describes which entries in one part of a client match the query. A pointer field is nil if no such entry matches.
type partMatches struct {
	inForce  bool
	runOut   *binding.Entry // a binding that has expired, but is not yet recorded as ended
	end      *binding.Entry // the newest ended binding that belongs in this report
	laterEnd *binding.Entry // the newest ended binding that belongs in a later report
}

func (c *changeReporter) findMatches(d due) (m partMatches) {
	f, p := c.filter, &c.parts
	c.hasTemporary = false
	for i := range p.entries {
		e := &p.entries[i]
		c.hasTemporary = c.hasTemporary || e.Kind == binding.TA
		if isEnd(e) && len(e.Chain) == 0 && p.isDivided && f.isByRelay() {
			e.Chain = p.chain // this binding was sent together with those that have the chain
		}
		switch {
		case !isEnd(e) && (c.scope.onlyEnds || !f.matches(e)):
		case f.isInForce(e):
			m.inForce = true
		case !isEnd(e):
			m.runOut = e
		case !d.allEnds.has(e.Change) || !f.matches(e) || !c.scope.includesEnd(e):
		case d.ends.has(e.Change):
			m.end = pickNewer(m.end, e)
		default:
			m.laterEnd = pickNewer(m.laterEnd, e)
		}
	}
	return m
}

// chooseLeasesAndEnds fills the report with the bindings in force and the ended bindings that d selects. The report's relay chain comes from the
// newest binding in force that matches the query. If there is no such binding, the chain comes from fallback.
func (c *changeReporter) chooseLeasesAndEnds(d due, fallback *binding.Entry) {
	f := c.filter
	var match, withOptions, lastInForce *binding.Entry
	for i := range c.parts.entries {
		switch e := &c.parts.entries[i]; {
		case isEnd(e):
			if d.ends.has(e.Change) && !c.isStillLeased(e, lastInForce) {
				c.addOnce(i)
			}
		case f.isInForce(e):
			lastInForce = e
			isDue := e.Change <= d.leasesUpTo
			if (isDue || len(e.Chain) > 0) && f.matches(e) { // the relay chain may come from a binding that is sent later
				match = pickNewer(match, e)
			}
			if isDue {
				withOptions = pickNewerOptions(withOptions, e)
				c.addOnce(i)
			}
		}
	}
	c.report.setChainAndOptions(f, cmp.Or(match, fallback), withOptions)
}

// chooseEnds fills the report with the ended bindings whose change numbers are in the given range. match is an ended binding that matches the query.
// It provides the report's relay chain, client options and last transaction time.
func (c *changeReporter) chooseEnds(ends changes, match *binding.Entry) {
	hasLeft := c.hasLeftRelay()
	var lastInForce *binding.Entry
	for i := range c.parts.entries {
		switch e := &c.parts.entries[i]; {
		case isEnd(e):
			if ends.has(e.Change) && !c.isStillLeased(e, lastInForce) {
				c.addOnce(i)
			}
		case hasLeft && len(e.Chain) == 0: // it has moved with the client, so for this relay it has ended
			c.addOnce(i)
		case c.filter.isInForce(e):
			lastInForce = e
		}
	}
	c.report.allEnded, c.report.lastTransaction = true, match.LastTransaction
	c.report.setChainAndOptions(c.filter, match, match)
}

// hasLeftRelay reports whether the client now has a lease through a different relay than the query asks for. It is always false unless the query is
// by relay-id or by remote-id.
func (c *changeReporter) hasLeftRelay() bool {
	f := c.filter
	return f.isByRelay() && slices.ContainsFunc(c.parts.client.Entries, func(e binding.Entry) bool {
		return len(e.Chain) > 0 && f.isInForce(&e) && !f.matches(&e)
	})
}

// addOnce adds the entry with the index i to the report, unless the report already has the same address or prefix. The check is needed because a
// client can have several ended bindings for one address.
func (c *changeReporter) addOnce(i int) {
	r := &c.report
	e, n := &r.entries[i], len(r.chosen)
	isRepeated := n > 0 && haveSameKey(&r.entries[r.chosen[n-1]], e)
	if !isRepeated && e.Kind == binding.TA { // the same address as a non-temporary one comes earlier
		key := sortKey{binding.NA, e.Prefix}
		at := sort.Search(n, func(j int) bool { return key.compare(&r.entries[r.chosen[j]]) <= 0 })
		isRepeated = at < n && haveSameKey(&r.entries[r.chosen[at]], e)
	}
	if isRepeated {
		r.lastTransaction = max(r.lastTransaction, e.LastTransaction)
	} else {
		r.add(i)
	}
}
