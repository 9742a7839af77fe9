package link

import (
	"math"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// standing is what the resyncs of a source's links have found about a definition. Its numbers are in snapshots.
type standing uint8

const (
	unstated standing = iota // not sent since the last BeginSweep
	stated
	retired // not sent in a resync that has ended; in force until RemoveRetired comes to it
)

// cohort holds definitions of one agent that have the same standing, so that the begin and the end of a resync need not visit each
// definition. A restored table groups its definitions differently, so no result may depend on the grouping.
type cohort struct {
	agent       string
	standing    standing
	definitions *sorted[*definition] // by label; never empty
}

// enter puts a definition into a cohort of the given standing.
func (s *source) enter(d *definition, as standing) {
	if d.cohort != nil && d.cohort.standing == as {
		return
	}
	s.exit(d)
	_, agent := d.split()
	i := slices.IndexFunc(s.cohorts, func(c *cohort) bool { return c.agent == agent && c.standing == as })
	if i < 0 {
		i, s.cohorts = len(s.cohorts), append(s.cohorts, &cohort{agent: agent, standing: as})
	}
	d.cohort = s.cohorts[i]
	d.cohort.definitions = d.cohort.definitions.with(d, labelOrder)
}

// exit takes a definition out of its cohort, if it is in one.
func (s *source) exit(d *definition) {
	if c := d.cohort; c != nil {
		if c.definitions, d.cohort = c.definitions.without(d, labelOrder), nil; c.definitions == nil {
			s.cohorts = slices.DeleteFunc(s.cohorts, func(x *cohort) bool { return x == c })
		}
	}
}

func (d *definition) standing() standing {
	if d.cohort == nil {
		return unstated
	}
	return d.cohort.standing
}

// demote changes the standing of the selected agents' definitions.
func (s *source) demote(from, to standing, selected func(agent string) bool) {
	for _, c := range s.cohorts {
		if c.standing == from && selected(c.agent) {
			c.standing = to
		}
	}
}

// size measures the work of handling a definition: it may have thousands of prefixes, relays, pools and names.
func (t *Table) size(d *definition) int {
	return t.links.record(d.link).count() + len(d.relays) + len(d.pools) + len(d.addresses) + len(d.names)
}

// within returns how many of the definitions it takes to use up the limit, or all of them, and what is left of the limit.
func (t *Table) within(ds []*definition, limit int) (n, left int) {
	for ; n < len(ds) && limit > 0; n++ {
		limit -= t.size(ds[n])
	}
	return n, limit
}

// firstOf returns the definitions of the selected cohorts, by label, until their sizes have used up the limit, and what is left of it.
func (t *Table) firstOf(s *source, limit int, selected func(*cohort) bool) (ds []*definition, left int) {
	for _, c := range s.cohorts {
		room := limit
		for d := range c.definitions.all {
			if room <= 0 || !selected(c) {
				break
			}
			ds, room = append(ds, d), room-t.size(d)
		}
	}
	slices.SortFunc(ds, labelOrder)
	n, left := t.within(ds, limit)
	return ds[:n], left
}

// BeginSweep begins a resync of a source's link definitions. The source must send each definition again before EndSweep is called; EndSweep
// removes all other definitions of the source.
func (t *Table) BeginSweep(name string) { t.BeginSweepOf(name, anyAgent) }

func anyAgent(string) bool { return true }

// BeginSweepOf is like BeginSweep, but only for the definitions whose agent (see DefineFor) is selected.
func (t *Table) BeginSweepOf(name string, selected func(agent string) bool) {
	if s := t.sources[name]; s != nil {
		s.demote(stated, unstated, selected)
	}
}

// EndSweep removes the link definitions that the source has not sent since its last BeginSweep.
func (t *Table) EndSweep(name string) Effect {
	t.Retire(name, anyAgent)
	e, _ := t.RemoveRetired(name, math.MaxInt)
	return e
}

// Retire is like EndSweep, but only for the definitions whose agent is selected, and it leaves their removal to RemoveRetired. A retired
// definition that the source sends again stays.
func (t *Table) Retire(name string, selected func(agent string) bool) {
	if s := t.sources[name]; s != nil {
		s.demote(unstated, retired, selected)
		s.due, s.leavingAt = len(s.leaving), map[binding.LinkID]int{}
	}
}

// Retiring reports whether a source has retired definitions that are not removed yet.
func (t *Table) Retiring(name string) bool {
	s := t.sources[name]
	return s != nil && (s.due > 0 || slices.ContainsFunc(s.cohorts, (*cohort).retired))
}

func (c *cohort) retired() bool { return c.standing == retired }

// RemoveRetired removes retired definitions of a source, until their prefixes, relays, pools and names have used up the limit. It returns
// what is left of the limit.
func (t *Table) RemoveRetired(name string, limit int) (e Effect, left int) {
	e.Source = name
	s := t.sources[name]
	if s == nil {
		return e, limit
	}
	n, left := t.within(s.leaving[:s.due], limit)
	for _, d := range s.leaving[:n] {
		t.forget(&e, name, s, d)
	}
	clear(s.leaving[:n])
	s.leaving, s.due = s.leaving[n:], s.due-n
	ds, left := t.firstOf(s, left, (*cohort).retired)
	for _, d := range ds {
		one := t.replace(name, d, nil)
		e.Names = append(e.Names, one.Names...)
		e.Prefixes = append(e.Prefixes, one.Prefixes...)
		e.Relays = append(e.Relays, one.Relays...)
		e.Pools = append(e.Pools, one.Pools...)
	}
	e.Changed = n+len(ds) > 0
	if len(s.definitions)+len(s.leaving) == 0 {
		delete(t.sources, name)
	}
	return e.canonical(), left
}

// leave keeps the old link of a label configured until the source has sent all its links. The labels may only have shifted from one link to
// the next. Without leave, the bindings of such links would move away and back.
func (t *Table) leave(e *Effect, name string, s *source, old, next *definition) {
	if old.standing() != unstated || old.link == next.link {
		return
	}
	d := &definition{label: old.label, link: old.link, relays: old.relays, extent: old.extent}
	t.refer(e, name, s, d)
	at, known := s.leavingAt[d.link]
	if !known {
		s.addLeaving(d)
		return
	}
	// The link is left over from a resync that never ended.
	at += s.due
	t.forget(e, name, s, s.leaving[at])
	s.leaving[at] = d
}

func (s *source) addLeaving(d *definition) {
	s.leavingAt[d.link] = len(s.leaving) - s.due
	s.leaving = append(s.leaving, d)
}
