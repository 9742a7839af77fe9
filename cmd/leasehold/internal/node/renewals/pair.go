package renewals

import "github.com/leasehold/leasehold/fsm/binding"

// A client renews at the server that gave it its lease. If that server is down, or has given the client back to its partner, the client gets
// a reply only when it rebinds.

// outages says when a server of a pair was down: the last time, and the longest before it whose leases may still run.
type outages struct {
	Lacked       span `json:"lacked"`
	LackedBefore span `json:"lacked_before"`
}

// span is a time with both its ends.
type span struct {
	From  binding.Time `json:"from"`
	Until binding.Time `json:"until"`
}

func (s span) length() binding.Time         { return s.Until - s.From }
func (s span) contains(t binding.Time) bool { return s.From <= t && t <= s.Until }

// noteServers notes whether a server of a pair may be down during the count under way.
func (g *Group) noteServers(lacksOne bool) {
	if !lacksOne {
		if g.Checked != 0 && g.Lacked.Until == g.Checked && g.isSeen() { // it has returned at some time since the last count
			g.Lacked.Until = g.horizon - 1
		}
		return
	}
	if g.Lacked.Until < g.Checked { // it was there at the last count
		if g.LackedBefore.Until+g.Valid.ms() < g.horizon || g.LackedBefore.length() < g.Lacked.length() {
			g.LackedBefore = g.Lacked
		}
		g.Lacked.From = g.Checked
	}
	g.Lacked.Until = g.horizon
}

// mayRebind reports whether a client may renew in vain, so that it is late only if it does not rebind. That is so if
// a server of its pair was down when its renewal was due, or when it got its lease. A reload excuses few clients.
func (g *Group) mayRebind(c *clientState) bool {
	return g.Lacked.Until >= g.horizon || g.Lacked.Until >= c.last.ms() && g.meetsOutage(c, c.last.ms(), 0)
}

// retriesAfterFailover reports whether a client may still get a reply by rebinding: Kea stores the renewals that it does not answer. Short
// outages do not count, because each failed update of the partner looks like one.
func (g *Group) retriesAfterFailover(c *clientState) bool {
	return g.meetsOutage(c, c.answered(), slack(g.dueAfter(c))) && c.last.ms() < c.answered()+reboundAfter(c.valid)
}

// meetsOutage reports whether a client's transaction, or the renewal after it, fell into an outage of a server that has lasted at least so long.
func (g *Group) meetsOutage(c *clientState, last, least binding.Time) bool {
	meets := func(s span) bool { return s.length() >= least && (s.contains(last) || s.contains(last+g.dueAfter(c))) }
	return meets(g.Lacked) || meets(g.LackedBefore)
}
