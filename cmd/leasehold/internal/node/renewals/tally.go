package renewals

import (
	"cmp"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// tally is the result of a count, for one group or for several.
type tally struct {
	Clients uint64       `json:"clients"` // that have renewed here, and are not forgotten
	Usual   uint64       `json:"usual"`
	Timely  uint64       `json:"timely"` // usual or not
	Newest  binding.Time `json:"newest"` // the last transaction

	Prefixless uint64 `json:"prefixless,omitzero"` // routers that have lost their prefix, and still have an address

	Missing  uint64 `json:"missing,omitzero"`  // usual clients without a timely lease anywhere. The next four are parts of them
	Certain  uint64 `json:"certain,omitzero"`  // have had the time to rebind or to restart, or get no replies
	Retrying uint64 `json:"retrying,omitzero"` // get no replies
	Deleted  uint64 `json:"deleted,omitzero"`  // have lost their lease before its time
	Offline  uint64 `json:"offline,omitzero"`

	Due          binding.Time `json:"due,omitzero"`           // the median of when the missing clients should have renewed, or lost their lease
	DueAfter     binding.Time `json:"due_after,omitzero"`     // the interval of the client with that median; 0: not known
	Renewed      uint64       `json:"renewed,omitzero"`       // timely clients with a transaction since Due
	FirstDue     binding.Time `json:"first_due,omitzero"`     // without single clients that left long before the others
	FirstOffline binding.Time `json:"first_offline,omitzero"` // the same
	NextOffline  binding.Time `json:"next_offline,omitzero"`
}

// earlier returns the earlier of two times, of which each may be 0 for none.
func earlier(a, b binding.Time) binding.Time { return min(cmp.Or(a, b), cmp.Or(b, a)) }

// countClients counts the group's clients, and makes those usual that have been timely for long enough.
func (g *Group) countClients() {
	// Only a client that has repeated its interval, or whose lease leaves it no choice, is usual in less than a day:
	// one early renewal does not show a lab.
	usualSince, dayAgo := toSeconds(g.horizon-g.usualAfter()), toSeconds(g.horizon-day)
	hasGap := g.Checked != 0 && g.horizon-g.Checked > max(cmp.Or(g.Interval, day), shortTime) // an absence may have gone unseen
	if hasGap && g.Interval < shortTime {
		g.Began += g.horizon - g.Checked // or a lab would not be watched for half as long again
	}
	for i := range g.clients {
		c := &g.clients[i]
		if c.status == moved {
			continue
		}
		if g.Newest = max(g.Newest, c.last.ms()); c.status == timely {
			if g.Timely++; hasGap {
				c.since, c.flags = c.last, c.flags&^newcomer
			} else if c.is(renewed) && c.since < c.last && (c.since <= dayAgo || c.since <= usualSince && (c.is(regular) || c.valid.ms() < shortTime)) {
				c.badDaysLeft, c.flags = maxBadDays, c.flags&^doubtful
			}
		}
		if c.is(renewed) {
			g.Clients++
		}
		if c.isUsual() {
			g.Usual++
		}
	}
}

// dueAt returns when a missing client should have renewed, or when it lost its lease if that was earlier.
func (g *Group) dueAt(c *clientState) binding.Time {
	return min(c.answered()+g.dueAfter(c), c.ends.ms())
}

func (g *Group) sortByDue(clients []*clientState) {
	slices.SortFunc(clients, func(a, b *clientState) int { return cmp.Compare(g.dueAt(a), g.dueAt(b)) })
}

// countMissing puts the missing clients into the tally.
func (g *Group) countMissing(missing []*clientState, now binding.Time) {
	if len(missing) == 0 {
		return
	}
	g.sortByDue(missing)
	median := missing[len(missing)/2]
	g.Missing, g.Due, g.DueAfter = uint64(len(missing)), g.dueAt(median), median.interval.ms()
	for _, c := range missing {
		ends, certainAt := c.ends.ms(), c.last.ms()+reboundAfter(c.valid)
		switch {
		case c.retries >= minRetries:
			g.Retrying, certainAt = g.Retrying+1, 0
		case c.wasDeleted():
			g.Deleted, certainAt = g.Deleted+1, ends+min(slack(g.dueAfter(c)), shortTime)
		case c.is(doubtful):
			certainAt = never
		}
		if certainAt <= g.horizon {
			g.Certain++
		}
		if ends <= now {
			g.Offline++
		} else {
			g.NextOffline = earlier(g.NextOffline, ends)
		}
		if due := g.dueAt(c); due >= g.Due-g.dueAfter(c) {
			g.FirstDue, g.FirstOffline = earlier(g.FirstDue, due), earlier(g.FirstOffline, ends)
		}
	}
	for i := range g.clients {
		if c := &g.clients[i]; c.status == timely && c.last.ms() >= g.Due-minSlack {
			g.Renewed++
		}
	}
}

// addMissing adds the missing clients of another tally.
func (t *tally) addMissing(o *tally) {
	t.Missing, t.Certain, t.Offline = t.Missing+o.Missing, t.Certain+o.Certain, t.Offline+o.Offline
	t.Retrying, t.Deleted = t.Retrying+o.Retrying, t.Deleted+o.Deleted
	t.NextOffline = earlier(t.NextOffline, o.NextOffline)
}
