package renewals

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
)

const (
	// shortTime is how long a customer's device may take to restart. Clients that renew more often than this are probably in a lab.
	shortTime = binding.Time(5 * time.Minute / time.Millisecond)
	// maxStall is how long the offline clients of a finding stay missing if others at their place renew, or if nobody can retire their link.
	maxStall = 7 * day
)

// Place is where clients have their leases.
type Place struct {
	Link    netip.Prefix `json:"link"` // the link's first prefix
	Source  string       `json:"source"`
	RelayID string       `json:"relay_id,omitempty"` // in hex
	Sender  netip.Addr   `json:"sender,omitzero"`    // the address from which the relay sends, if the server stores it
}

// Group is the clients at one place.
type Group struct {
	state
	history history
	timely  uint64 // clients that were timely when their source was last seen
	runOut  uint64 // those of them whose lease has run out since

	// Only the goroutine that counts uses the fields below.
	clients    []clientState // sorted by id
	remembered uint64        // how many usual clients it had before the node's restart: see addRemembered
	assumed    clientState   // what is assumed of the clients until its first count: see resume
	resumed    binding.Time  // its first count since the node started
	count
}

// state is what a tracker keeps of a group in its file.
type state struct {
	Place
	habit
	outages
	tally   `json:"tally"`
	Began   binding.Time `json:"began"`           // when the group was first counted; in a lab, later by its gaps
	Checked binding.Time `json:"checked"`         // up to when it is counted
	Defined bool         `json:"defined"`         // whether a source defines the link
	Stalled bool         `json:"stalled"`         // whether a finding has its missing clients
	Relay   string       `json:"relay,omitempty"` // the name that its relay had last; after a restart, a node may not know it
}

// count is what a group needs only during a count.
type count struct {
	horizon      binding.Time // up to when the cluster has the renewals of its source; 0: the count has not met the group yet
	nextLate     binding.Time
	leases       int
	prefixless   uint64
	came, missed uint32 // since the last count
	arrived      []clientState
	missing      []*clientState // with those of Group.runOut
}

// beginCount begins a count. Its pass over the clients also brings them into the processor's cache, where find needs them.
func (g *Group) beginCount(complete binding.Time) {
	g.horizon, g.nextLate = complete-settleTime, never
	for i := range g.clients {
		g.clients[i].flags &^= present
	}
}

// Count adds a client to the count under way. g may be nil.
func (g *Group) Count(l Lease) {
	if g == nil {
		return
	}
	g.leases++
	last, valid := toSeconds(l.Last), seconds(l.Valid)
	c := g.find(uint32(l.ID))
	if c == nil {
		first := g.assumed
		first.id, first.last, first.valid, first.since, first.flags = uint32(l.ID), last, valid, last, first.flags|newcomer
		g.arrived = append(g.arrived, first)
		if c = &g.arrived[len(g.arrived)-1]; g.Checked != 0 && l.Last > g.Checked {
			g.came++
		}
	}
	if l.Delegated {
		c.flags |= delegated
	} else if c.is(delegated) { // a router that has lost its prefix is offline, although it has an address
		g.prefixless++
		return
	}
	c.line, c.flags = cmp.Or(uint32(l.Line), c.line), c.flags|present
	c.noteStamp(l.Stamp, last)
	if g.follow(c, max(last, c.last), valid) {
		g.came++
	} else if c.status == late || c.status == moved {
		return
	}
	g.judge(c)
}

// find returns the client with an id, or nil. It is faster than slices.BinarySearchFunc, because it does not branch on the ids.
func (g *Group) find(id uint32) *clientState {
	first, n := 0, len(g.clients)
	for ; n > 1; n -= n / 2 {
		isBelow := int((int64(id) - int64(g.clients[first+n/2].id)) >> 63)
		first += n / 2 &^ isBelow
	}
	if n == 0 || g.clients[first].id != id {
		return nil
	}
	return &g.clients[first]
}

// isSeen reports whether the count under way knows more of the group's source than the last did. If not, nobody is judged.
func (g *Group) isSeen() bool { return g.horizon > g.Checked }

// usualAfter returns for how long a client must be timely to become usual. A day shows whether it leaves at night. A lab need not wait so long.
func (g *Group) usualAfter() binding.Time {
	if 0 < g.Interval && g.Interval < shortTime {
		return min(day, (g.horizon-g.Began)/2)
	}
	return day
}

// forgetAfter returns how long a client stays missing after its lease has ended.
func (g *Group) forgetAfter(isUsual bool) binding.Time {
	switch {
	case !g.Stalled || !isUsual:
		return max(g.usualAfter(), g.Interval)
	case g.Timely+g.Prefixless == 0 && g.Defined:
		return never
	}
	return maxStall
}

// addArrived puts the new clients of the count under way among the others.
func (g *Group) addArrived() {
	slices.SortFunc(g.arrived, func(a, b clientState) int { return cmp.Compare(a.id, b.id) })
	arrived, old := slices.CompactFunc(g.arrived, func(a, b clientState) bool { return a.id == b.id }), len(g.clients)
	if n := old + len(arrived); n > cap(g.clients) || n < cap(g.clients)/2 {
		g.clients = slices.Concat(g.clients, arrived) // append would keep far more room
	} else {
		g.clients = g.clients[:n]
	}
	for left := len(arrived); left > 0; { // merge from the end
		if to := &g.clients[old+left-1]; old > 0 && g.clients[old-1].id > arrived[left-1].id {
			old--
			*to = g.clients[old]
		} else {
			left--
			*to = arrived[left]
		}
	}
	g.arrived = nil
}

// reviewClients ends the leases that the count has not seen, forgets the clients that have left, and lists those that are missing.
func (g *Group) reviewClients(now binding.Time) {
	g.addArrived()
	g.Began, g.timely, g.runOut = cmp.Or(g.Began, g.horizon), 0, 0
	seen, kept := g.isSeen(), g.clients[:0]
	for i := range g.clients {
		c := &g.clients[i]
		if seen && !c.is(present) {
			if passedBy := !c.is(renewed) && g.remembered == 0; passedBy || c.status == moved {
				continue
			}
			if c.status != ended {
				c.endLease(now)
			} else if g.horizon-c.ends.ms() > g.forgetAfter(c.isUsual()) {
				continue
			}
		}
		if kept = append(kept, *c); c.status == timely {
			g.timely++
		}
		if seen && c.isMissing() || c.status == timely && c.expiry() <= now {
			g.missing = append(g.missing, &kept[len(kept)-1])
		}
	}
	g.clients = kept
}

// finishCount draws the conclusions from the count under way, after the moves are known.
func (g *Group) finishCount(now binding.Time) {
	for _, c := range g.missing {
		if c.status == timely {
			g.runOut++
		}
	}
	if !g.isSeen() {
		return
	}
	if h, known := findHabit(g.clients); known {
		g.habit = h
	}
	before := g.tally
	g.tally = tally{Newest: before.Newest, Prefixless: g.prefixless}
	g.countClients()
	missing := slices.DeleteFunc(g.missing, func(c *clientState) bool { return !c.isMissing() })
	for _, c := range missing {
		if !c.is(wasMissing) && (c.isUsual() || g.remembered > 0) {
			g.missed++
		}
		c.flags |= wasMissing
	}
	usual := slices.DeleteFunc(slices.Clone(missing), func(c *clientState) bool { return !c.isUsual() })
	lost := g.dropReplaced(usual)
	replaced := uint64(len(usual) - len(lost))
	g.Clients, g.Usual = g.Clients-replaced, g.Usual-replaced
	if !g.addRemembered(missing, uint64(len(lost)), &before, now) {
		g.countMissing(lost, now)
	}
	g.Checked = g.horizon
}
