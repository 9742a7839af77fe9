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

// findMoves marks the missing clients that have a timely or a newer lease in another of the groups.
func findMoves(groups map[Place]*Group) {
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
		for i := range g.clients {
			if c := &g.clients[i]; maybe[uint16(c.id)] && c.status != moved {
				if b, found := best[c.id]; found && b.isMissing() && (c.status == timely || c.last > b.last) {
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

// move takes a client to its new place. If it was usual, it is usual there at once.
func move(from, to placed) {
	if hidesMore(from.valid, to.valid) {
		to.flags |= doubtful
	} else if !from.is(charted) { // else it has had a break
		to.since = min(to.since, from.since)
	}
	to.badDaysLeft, to.flags = max(to.badDaysLeft, from.badDaysLeft), to.flags&^newcomer|from.flags&(renewed|doubtful)
	from.status = moved
	if g := from.group; g.remembered > 0 && g.resumed != 0 {
		g.remembered--
		to.group.remembered++
	}
}

// dropReplaced returns the missing clients without one for each newcomer that came after it was last heard. That is how a customer with a new
// device looks, and also the ordinary coming and going.
func (g *Group) dropReplaced(missing []*clientState) []*clientState {
	slices.SortFunc(missing, func(a, b *clientState) int { return cmp.Compare(a.last, b.last) })
	var arrivals []seconds
	for i := 0; i < len(g.clients) && len(missing) > 0; i++ {
		if c := &g.clients[i]; c.status == timely && c.is(newcomer) && c.since > missing[0].last {
			arrivals = append(arrivals, c.since)
		}
	}
	slices.Sort(arrivals)
	for _, at := range arrivals {
		if len(missing) > 0 && at > missing[0].last {
			missing = missing[1:]
		}
	}
	return missing
}
