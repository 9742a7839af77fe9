package table

import (
	"maps"
	"net/netip"
	"slices"
)

// Unplaced is a lease that has no route, and why.
type Unplaced struct {
	Prefix netip.Prefix
	Reason string
}

// SetRoutes replaces what the table knows of its routes in the kernel.
func (t *Table) SetRoutes(routes []Route) {
	t.installed, t.surplus = make(map[netip.Prefix]Route, len(routes)), nil
	for _, r := range routes {
		if other, twice := t.installed[r.Prefix]; twice {
			if other.Metric == t.config.Metric {
				r, other = other, r
			}
			t.surplus = append(t.surplus, other)
		}
		t.installed[r.Prefix] = r
	}
	t.reconsider()
}

// reconsider makes the next Plan look at every prefix.
func (t *Table) reconsider() {
	for p := range t.leases {
		t.dirty[p] = struct{}{}
	}
	for p := range t.installed {
		t.dirty[p] = struct{}{}
	}
	for _, p := range t.config.Unreachable {
		t.dirty[p] = struct{}{}
	}
}

// Plan returns the changes that make the kernel's routes right, and the leases that cannot be placed, unless it has returned those before.
// It assumes that the changes are made: see Refused.
func (t *Table) Plan() (changes []Change, unplaced []Unplaced) {
	for _, r := range t.surplus {
		changes = append(changes, Change{Old: r})
	}
	var removals []Change
	prefixes := slices.AppendSeq(make([]netip.Prefix, 0, len(t.dirty)), maps.Keys(t.dirty))
	slices.SortFunc(prefixes, netip.Prefix.Compare)
	for i, p := range prefixes {
		var want Route
		var why string
		if l := t.leases[p]; l != nil {
			want, why = t.place(l)
		}
		if why == "" {
			delete(t.unplaced, p)
		} else if why != t.unplaced[p] {
			t.unplaced[p], unplaced = why, append(unplaced, Unplaced{p, why})
		}
		if want == (Route{}) && slices.Contains(t.config.Unreachable, p) {
			want = Route{Prefix: p, Metric: t.config.Metric}
		}
		delete(t.refused, p)
		switch have := t.installed[p]; {
		case want == have:
		case want == Route{}:
			removals = append(removals, Change{Old: have})
			delete(t.installed, p)
		default:
			changes = append(slices.Grow(changes, len(prefixes)-i), Change{Old: have, New: want}) // grows once
			t.installed[p] = want
		}
	}
	t.surplus, t.dirty = nil, map[netip.Prefix]struct{}{}
	return append(changes, removals...), unplaced // a prefix that was divided or joined is never without a route
}

// Refused notes that the kernel has refused a change of the last Plan. If the old route is still there, the next Plan removes it: it leads
// to a place that the customer has left. The change is planned again after SetRoutes.
func (t *Table) Refused(c Change, why error) {
	if c.New == (Route{}) {
		t.refused[c.Old.Prefix] = why.Error()
		return
	}
	t.refused[c.New.Prefix] = why.Error()
	delete(t.installed, c.New.Prefix)
	if c.Old != (Route{}) && (c.Old.Via != c.New.Via || c.Old.Index != c.New.Index) {
		t.surplus = append(t.surplus, c.Old)
	}
}

// Counts returns how many routes are installed, how many leases cannot be placed, and how many changes the kernel has refused.
func (t *Table) Counts() (installed, unplaced, refused int) {
	return len(t.installed), len(t.unplaced), len(t.refused)
}

// Through returns the installed routes whose next hop is one of hops.
func (t *Table) Through(hops map[NextHop]bool) (routes []Route) {
	if len(hops) == 0 {
		return nil
	}
	for _, r := range t.installed {
		if hops[NextHop{r.Via, r.Index}] {
			routes = append(routes, r)
		}
	}
	return routes
}

// Installed reports whether the kernel has the route.
func (t *Table) Installed(r Route) bool { return t.installed[r.Prefix] == r }
