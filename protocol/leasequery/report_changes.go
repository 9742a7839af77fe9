package leasequery

import (
	"cmp"
	"net/netip"
	"slices"
	"sort"

	"github.com/leasehold/leasehold/fsm/binding"
)

// changeReporter makes reports that also have ends, with lifetimes of 0. Subscriptions and queries for a span of time use it. RFC 7653 section 7
// does not say which entries to send; DESIGN.md has the reasons for these rules.
type changeReporter struct {
	filter         *filter
	isSubscription bool
	lastChange     uint64 // the last change before the query's end time; allChanges.to if it has none
	holders        *holders

	// About the current client.
	parts        parts
	scope        scope
	chains       chainSummaries // empty until isLeasedInOtherPart needs them
	hasTemporary bool           // whether the current part has an entry for a temporary address
	report       report
}

// scope limits the reports about a link that the query no longer selects. The zero value limits nothing.
type scope struct {
	onlyEnds    bool
	linkAddress netip.Addr // if set, only the ends with this link-address in their relay chain match the query
}

// includesEnd reports whether an end is within the scope.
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

// due says which entries belong into one report, by the numbers of their changes.
type due struct {
	leasesUpTo uint64  // bindings in force that changed later get a later report
	ends       changes // the ends for this report
	allEnds    changes // those, and the ends for later reports
}

// choose makes the report about the current part. It returns false if there is nothing to send.
//
// If a binding in force matches the query, the report has the bindings in force and the ends. If only an end matches, it has only ends. The
// requestor then keeps the client's other leases until they run out.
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

// partMatches says which kinds of entries in a part match the query. A nil entry means that none of its kind does.
type partMatches struct {
	inForce  bool
	runOut   *binding.Entry // a binding whose lifetime is over, and which has no end yet
	end      *binding.Entry // the newest end for this report
	laterEnd *binding.Entry // the newest end for a later report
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

// chooseLeasesAndEnds chooses the bindings in force and the ends that are due. If no binding in force gives the relay chain, fallback does.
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

// chooseEnds chooses the ends in a range of changes. match is an end that matches the query.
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

// hasLeftRelay reports whether the query is by relay, and the client now has a lease behind another relay.
func (c *changeReporter) hasLeftRelay() bool {
	f := c.filter
	return f.isByRelay() && slices.ContainsFunc(c.parts.client.Entries, func(e binding.Entry) bool {
		return len(e.Chain) > 0 && f.isInForce(&e) && !f.matches(&e)
	})
}

// addOnce adds an entry to the report, unless the report already has its address or prefix. One address can have several ends.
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
