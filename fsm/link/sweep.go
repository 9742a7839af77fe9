package link

import (
	"maps"
	"slices"
)

// BeginSweep begins a resync of a source's link definitions. The source must send each definition again before EndSweep is called; EndSweep
// removes all other definitions of the source.
func (t *Table) BeginSweep(name string) { t.BeginSweepOf(name, anyAgent) }

func anyAgent(string) bool { return true }

// BeginSweepOf is like BeginSweep, but only for the definitions whose agent (see DefineFor) is selected.
func (t *Table) BeginSweepOf(name string, selected func(agent string) bool) {
	if s := t.sources[name]; s != nil {
		for _, d := range s.definitions {
			if _, agent := d.split(); selected(agent) {
				d.stated = false
			}
		}
	}
}

// EndSweep removes the link definitions that the source has not sent since its last BeginSweep.
func (t *Table) EndSweep(name string) Effect { return t.EndSweepOf(name, anyAgent) }

// EndSweepOf is like EndSweep, but removes only definitions whose agent is selected.
func (t *Table) EndSweepOf(name string, selected func(agent string) bool) Effect {
	s := t.sources[name]
	if s == nil {
		return Effect{Source: name}
	}
	e := Effect{Source: name}
	leaving := s.leaving
	s.leaving = nil
	clear(s.leavingAt)
	for _, d := range leaving {
		t.forget(&e, name, s, d)
		e.Changed = true
	}
	for _, label := range slices.Sorted(maps.Keys(s.definitions)) {
		d := s.definitions[label]
		if _, agent := d.split(); !d.stated && selected(agent) {
			one := t.replace(name, d, nil)
			e.Names = append(e.Names, one.Names...)
			e.Prefixes = append(e.Prefixes, one.Prefixes...)
			e.Relays = append(e.Relays, one.Relays...)
			e.Pools = append(e.Pools, one.Pools...)
			e.Changed = true
		}
	}
	if len(s.definitions) == 0 {
		delete(t.sources, name)
	}
	return e.canonical()
}

// leave keeps the old link of a label configured until the source has sent all its links. The labels may only have shifted from one link to
// the next. Without leave, the bindings of such links would move away and back.
func (t *Table) leave(e *Effect, name string, s *source, old, next *definition) {
	if !t.proven || old.stated || old.link == next.link {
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
	t.forget(e, name, s, s.leaving[at])
	s.leaving[at] = d
}

func (s *source) addLeaving(d *definition) {
	s.leavingAt[d.link] = len(s.leaving)
	s.leaving = append(s.leaving, d)
}
