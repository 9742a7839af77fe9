package link

import (
	"maps"
	"slices"
)

// BeginSweep begins a full restatement of the links that a source defines: those not defined again by EndSweep are removed by it.
func (t *Table) BeginSweep(name string) {
	if s := t.sources[name]; s != nil {
		for _, d := range s.definitions {
			d.stated = false
		}
	}
}

// EndSweep removes the source's definitions of links that were not stated since the newest BeginSweep.
func (t *Table) EndSweep(name string) Effect {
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
		if d := s.definitions[label]; !d.stated {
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

// leave keeps the link that a label stood for until now configured until the source has stated all its links: they may have got
// other labels, each that of the one before it, and without this their bindings would move away and back.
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
	// Of a statement that never came to its end.
	t.forget(e, name, s, s.leaving[at])
	s.leaving[at] = d
}

func (s *source) addLeaving(d *definition) {
	s.leavingAt[d.link] = len(s.leaving)
	s.leaving = append(s.leaving, d)
}
