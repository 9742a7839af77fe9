package renewals

import (
	"cmp"
	"slices"
)

// placed is a client in a group.
type placed struct {
	*clientState
	group *Group
}

// findMoves marks the missing clients that have a newer lease in another of the groups.
func findMoves(groups map[Place]*Group, giveWay func()) {
	best := map[uint32]placed{}
	var maybe [1 << 16]bool // by the low bits of an id: spares most clients the look into the map
	for _, g := range groups {
		for _, c := range g.missing {
			best[c.id], maybe[uint16(c.id)] = placed{c, g}, true
		}
	}
	if len(best) == 0 {
		return
	}
	for _, g := range groups {
		giveWay()
		for i := range g.clients {
			if c := &g.clients[i]; maybe[uint16(c.id)] && c.status != moved {
				if b, found := best[c.id]; found && c.isNewerThan(b.clientState) {
					best[c.id] = placed{c, g}
				}
			}
		}
	}
	for _, g := range groups {
		for _, c := range g.missing {
			if to := best[c.id]; to.group != g {
				move(placed{c, g}, to)
			}
		}
	}
}

// isNewerThan compares the leases of one client at two places. The same lease also counts, if another source or link has taken it over.
func (c *clientState) isNewerThan(o *clientState) bool {
	if isSame := (max(c.last, o.last) - min(c.last, o.last)).ms() < minSlack; isSame && c.is(present) != o.is(present) {
		return c.is(present)
	}
	return c.last > o.last
}

// move takes a client to its new place. If it was usual, it is usual there at once.
func move(from, to placed) {
	if hidesMore(from.valid, to.valid) {
		to.flags |= doubtful
	} else if !from.is(wasMissing) {
		to.since = min(to.since, from.since)
	}
	to.badDaysLeft, to.flags = max(to.badDaysLeft, from.badDaysLeft), to.flags&^newcomer|from.flags&(renewed|doubtful)
	from.status = moved
	if g := from.group; g.remembered > g.timely && g.resumed != 0 { // else it may have been a guest
		g.remembered--
		to.group.remembered++
	}
}

// dropReplaced returns the missing clients without one for each newcomer that came on its line after it was last heard. That is how a customer
// with a new device looks. Leases that name no line count as one line. During a finding the newcomer must have become usual, or guests would
// end it.
func (g *Group) dropReplaced(missing []*clientState) []*clientState {
	slices.SortFunc(missing, func(a, b *clientState) int { return cmp.Compare(a.last, b.last) })
	arrivals := map[uint32][]seconds{} // by line
	for i := 0; i < len(g.clients) && len(missing) > 0; i++ {
		if c := &g.clients[i]; c.status == timely && c.is(newcomer) && (!g.Stalled || c.isUsual()) && c.since > missing[0].last {
			arrivals[c.line] = append(arrivals[c.line], c.since)
		}
	}
	for _, times := range arrivals {
		slices.Sort(times)
	}
	lost := missing[:0]
	for _, c := range missing {
		times := arrivals[c.line]
		if i, _ := slices.BinarySearch(times, c.last+1); i < len(times) {
			arrivals[c.line] = times[i+1:]
		} else {
			lost = append(lost, c)
		}
	}
	return lost
}
