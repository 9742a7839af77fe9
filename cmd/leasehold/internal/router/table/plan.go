package table

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
)

// Problem is a lease that has no route, or whose route stays only because nothing shows that it is wrong.
type Problem struct {
	Prefix netip.Prefix
	Kept   Route // zero if it has none
	Reason string
	Cause  Cause
}

// SetRoutes replaces what the table knows of its routes in the kernel.
func (t *Table) SetRoutes(routes []Route) {
	t.installed, t.routesOn, t.surplus = make(map[netip.Prefix]Route, len(routes)), sets[int, netip.Prefix]{}, nil
	for _, r := range routes {
		if other, twice := t.installed[r.Prefix]; twice {
			if other.Metric == t.config.Metric {
				r, other = other, r
			}
			t.surplus = append(t.surplus, other)
		}
		t.setInstalled(r.Prefix, r)
	}
	t.replanAll()
}

// setInstalled records the kernel's route for a prefix. The zero Route means that the kernel has no route for it.
func (t *Table) setInstalled(p netip.Prefix, r Route) {
	t.routesOn.update(t.installed[p].Index, p, false)
	if delete(t.installed, p); r != (Route{}) {
		t.installed[p] = r
		t.routesOn.update(r.Index, p, true)
	}
}

// forgetRoutes records that the kernel has dropped all routes of an interface. The kernel may do that without a notification.
func (t *Table) forgetRoutes(index int) {
	for p := range t.routesOn[index] {
		t.setInstalled(p, Route{})
		t.dirty[p] = struct{}{}
	}
}

// replanRoutesOn marks all routes on the given interfaces, so that the next Plan computes them again.
func (t *Table) replanRoutesOn(interfaces ports) {
	for index := range interfaces {
		maps.Copy(t.dirty, t.routesOn[index])
	}
}

// replanWaiting marks the prefixes that have a problem with the dependency c, so that the next Plan computes their routes again.
func (t *Table) replanWaiting(c dependency) {
	maps.Copy(t.dirty, t.waiting[c])
	delete(t.waiting, c)
}

// replanAll marks every prefix, so that the next Plan computes all routes again.
func (t *Table) replanAll() {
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

// Plan returns the changes that make the kernel's routes right, and the problems that it has not returned before. It assumes that the
// changes are made: see Refused.
func (t *Table) Plan() (changes []Change, problems []Problem) {
	for _, r := range t.surplus {
		changes = append(changes, Change{Old: r})
	}
	var removals []Change
	prefixes := slices.AppendSeq(make([]netip.Prefix, 0, len(t.dirty)), maps.Keys(t.dirty))
	// Sort host routes (/128) first. The kernel may need the host route to a next hop before it accepts a prefix's route through that next hop.
	slices.SortFunc(prefixes, func(a, b netip.Prefix) int {
		return cmp.Or(cmp.Compare(b.Bits()/128, a.Bits()/128), a.Compare(b))
	})
	for i, p := range prefixes {
		x := t.decideRoute(p)
		if t.recordProblem(p, x) {
			problems = append(problems, Problem{p, x.route, x.why, x.cause})
		}
		want := x.route
		if want == (Route{}) && slices.Contains(t.config.Unreachable, p) {
			want = Route{Prefix: p, Metric: t.config.Metric}
		}
		delete(t.refused, p)
		switch have := t.installed[p]; {
		case want == have:
			continue
		case want == Route{}:
			removals = append(removals, Change{Old: have})
		default:
			changes = append(slices.Grow(changes, len(prefixes)-i), Change{Old: have, New: want}) // grows once
		}
		t.setInstalled(p, want)
	}
	t.surplus, t.dirty, t.moved = nil, map[netip.Prefix]struct{}{}, map[netip.Prefix]bool{}
	return append(changes, removals...), problems // a prefix that was divided or joined is never without a route
}

// decideRoute returns the route that a prefix should have. If the lease's interface or next hop can no longer be found, the prefix keeps its
// previous route, unless the customer has moved.
func (t *Table) decideRoute(p netip.Prefix) placement {
	l := t.leases[p]
	if l == nil {
		return placement{}
	}
	l = t.checkRestored(l)
	x := t.place(l)
	last := cmp.Or(t.problems[p].last, t.installed[p])
	if i := t.ports[last.Index]; x.unsure && !t.moved[p] && i != nil && t.mayReturnTo(p, i) {
		x.last, x.dependencies[1] = Route{Prefix: p, Via: last.Via, Index: last.Index, Metric: t.config.Metric}, dependency{name: i.Name}
		x.route = t.routeOn(l, last.Via, i).route
	}
	if x.why == "" && x.route != (Route{}) {
		if x.why, x.cause = t.doubts[p].why, NotInAnswer; x.why == whyUnknown {
			x.cause = UnknownLink
		}
	}
	return x
}

// recordProblem stores the placement x as the problem of prefix p, or clears that problem if x has none. It returns true if the problem is new
// or has changed.
func (t *Table) recordProblem(p netip.Prefix, x placement) bool {
	old, had := t.problems[p]
	if had {
		t.indexProblem(p, old, false)
	}
	if delete(t.problems, p); x.why == "" {
		return false
	}
	t.problems[p] = x
	t.indexProblem(p, x, true)
	return x.why != old.why || x.route != old.route
}

func (t *Table) indexProblem(p netip.Prefix, x placement, add bool) {
	if x.route != (Route{}) && add {
		t.kept++
	} else if x.route != (Route{}) {
		t.kept--
	}
	for _, c := range x.dependencies {
		t.waiting.update(c, p, add)
	}
}

// Refused notes that the kernel has refused a change of the last Plan. If the old route is still there, the next Plan removes it: it leads
// to a place that the customer has left. The change is planned again after SetRoutes.
func (t *Table) Refused(c Change, why error) {
	if c.New == (Route{}) {
		t.refused[c.Old.Prefix] = why.Error()
		return
	}
	t.refused[c.New.Prefix] = why.Error()
	t.setInstalled(c.New.Prefix, Route{})
	if c.Old != (Route{}) && !sameNextHop(c.Old, c.New) {
		t.surplus = append(t.surplus, c.Old)
	}
}

// Counts has the numbers of routes, of problems without and with a route, and of changes that the kernel has refused.
type Counts struct{ Installed, Unplaced, Kept, Refused int }

// Counts returns the numbers after the last Plan.
func (t *Table) Counts() Counts {
	return Counts{len(t.installed), len(t.problems) - t.kept, t.kept, len(t.refused)}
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
