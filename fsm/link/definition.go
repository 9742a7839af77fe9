package link

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// source is one source's part of the table.
type source struct {
	definitions map[string]*definition          // by label
	names       map[string]*sorted[*definition] // by name: the definitions that have it, by label; the first decides
	leaving     []*definition                   // definitions that were replaced during a resync of the links: see leave
	leavingAt   map[binding.LinkID]int          // index in leaving[due:], by link
	due         int                             // how many at the front of leaving are retired
	cohorts     []*cohort                       // all of definitions, by agent and standing
}

func newSource() *source {
	return &source{definitions: map[string]*definition{}, names: map[string]*sorted[*definition]{}, leavingAt: map[binding.LinkID]int{}}
}

// definition is one source's definition of a link. Only the field cohort ever changes.
type definition struct {
	label  string
	link   binding.LinkID
	names  []string     // sorted
	relays []netip.Addr // sorted
	extent
	details
	cohort *cohort // nil in leaving
}

// reference is a definition with the name of its source.
type reference struct {
	source     string
	definition *definition
}

// Effect describes a change of link definitions. The caller uses it to find the bindings that may have to move to another link. The lists
// in an Effect are sorted and have no duplicates.
type Effect struct {
	Source   string         // the source whose definitions changed
	Names    []string       // the source's link names whose meaning has changed
	Prefixes []netip.Prefix // prefixes that belong to a different configured link after the change, or to none
	Relays   []netip.Addr   // relay addresses that were added to a link or removed from one
	Pools    []netip.Prefix // pools that were added to a link or removed from one
	Changed  bool           // whether anything changed; also true if only a label changed and no binding has to move
}

// None reports whether nothing in the table of links has changed.
func (e Effect) None() bool { return !e.Changed }

// Define adds the link definition l to the source with the given name. l must be valid. If the source already has a definition with the
// same label, l replaces that definition. Define keeps no reference to l.
func (t *Table) Define(name string, l *binding.Link) Effect {
	prefixes := canonical(l.Prefixes, comparePrefixes)
	next := &definition{
		label:   l.Label,
		names:   canonical(l.Names, cmp.Compare[string]),
		relays:  canonical(l.Relays, netip.Addr.Compare),
		extent:  extent{canonical(l.Pools, comparePrefixes), l.Complete},
		details: details{l.Title, l.SharedNetwork, binding.MergeRanges(l.AddressPools)},
	}
	old := t.definition(name, l.Label)
	if old != nil && slices.Equal(t.links.Prefixes(old.link), prefixes) &&
		slices.Equal(old.names, next.names) && slices.Equal(old.relays, next.relays) && old.extent.equal(next.extent) && old.details.equal(next.details) {
		t.sources[name].enter(old, stated)
		return Effect{Source: name}
	}
	next.link = t.find(prefixes)
	return t.replace(name, old, next)
}

// Remove removes a source's definition of a link. The link itself stays in the table while another source defines it, or while it has
// client records.
func (t *Table) Remove(name, label string) Effect {
	if d := t.definition(name, label); d != nil {
		return t.replace(name, d, nil)
	}
	return Effect{Source: name}
}

// definition returns the source's definition with this label, or nil.
func (t *Table) definition(name, label string) *definition {
	if s := t.sources[name]; s != nil {
		return s.definitions[label]
	}
	return nil
}

// replace puts the definition next of a source in place of old; either may be nil.
func (t *Table) replace(name string, old, next *definition) Effect {
	s := t.sources[name]
	if s == nil {
		s = newSource()
		t.sources[name] = s
	}
	before := map[string]meaning{}
	for _, d := range []*definition{old, next} {
		if d != nil {
			for _, n := range d.names {
				before[n] = meaningOf(s.names[n])
			}
		}
	}
	e := Effect{Source: name, Changed: true}
	// The new one first: a link that only changes its label must not go away in between.
	if next != nil {
		t.refer(&e, name, s, next)
	}
	if old != nil {
		if next != nil {
			t.leave(&e, name, s, old, next)
		}
		t.forget(&e, name, s, old)
		s.exit(old)
	}
	if next != nil {
		s.definitions[next.label] = next
		s.enter(next, stated)
	} else if delete(s.definitions, old.label); len(s.definitions)+len(s.leaving) == 0 {
		delete(t.sources, name)
	}
	for n, was := range before {
		if meaningOf(s.names[n]) != was {
			e.Names = append(e.Names, n)
		}
	}
	return e.canonical()
}

// meaning is the link that a source's link name refers to.
type meaning struct {
	link     binding.LinkID // 0 for none
	complete bool           // see binding.Link
}

// meaningOf returns the meaning of a name that these definitions have.
func meaningOf(ds *sorted[*definition]) meaning {
	if d := ds.first(); d != nil {
		return meaning{d.link, d.complete}
	}
	return meaning{}
}

// refer adds a definition to its link and its names.
func (t *Table) refer(e *Effect, name string, s *source, d *definition) {
	for _, n := range d.names {
		s.names[n] = s.names[n].with(d, labelOrder)
	}
	refs := t.defined[d.link]
	if len(refs) == 0 {
		for p := range t.links.record(d.link).prefixes {
			t.yield(&t.others, p, d.link)
			t.addFormerHolders(p)
			t.claim(&t.configured, p, d.link)
			e.Prefixes = append(e.Prefixes, p)
		}
	}
	at, _ := slices.BinarySearchFunc(refs, reference{name, d}, referenceOrder)
	t.defined[d.link] = slices.Insert(refs, at, reference{name, d})
	t.describe(e, d.link)
}

// forget takes a definition from its link and its names.
func (t *Table) forget(e *Effect, name string, s *source, d *definition) {
	for _, n := range d.names {
		if s.names[n].from(d, labelOrder) != d { // its successor has taken its place
			continue
		}
		if s.names[n] = s.names[n].without(d, labelOrder); s.names[n] == nil {
			delete(s.names, n)
		}
	}
	refs := slices.DeleteFunc(t.defined[d.link], func(r reference) bool { return r.definition == d })
	if t.defined[d.link] = refs; len(refs) == 0 {
		delete(t.defined, d.link)
		for p := range t.links.record(d.link).prefixes {
			t.yield(&t.configured, p, d.link)
			e.Prefixes = append(e.Prefixes, p)
			t.claim(&t.others, p, d.link)
		}
	}
	t.describe(e, d.link)
	t.drop(d.link)
}

func labelOrder(a, b *definition) int { return cmp.Compare(a.label, b.label) }

func referenceOrder(a, b reference) int {
	return cmp.Or(cmp.Compare(a.source, b.source), cmp.Compare(a.definition.label, b.definition.label))
}

// canonical returns e with its lists sorted and without duplicates.
func (e Effect) canonical() Effect {
	e.Names = canonical(e.Names, cmp.Compare[string])
	e.Prefixes = canonical(e.Prefixes, comparePrefixes)
	e.Relays = canonical(e.Relays, netip.Addr.Compare)
	e.Pools = canonical(e.Pools, comparePrefixes)
	return e
}

// comparePrefixes orders the prefixes of links by address, then length.
func comparePrefixes(a, b netip.Prefix) int {
	return cmp.Or(a.Addr().Compare(b.Addr()), cmp.Compare(a.Bits(), b.Bits()))
}

// canonical is a sorted copy of a link's prefixes, names or relay addresses without duplicates; nil when there are none.
func canonical[T comparable](list []T, order func(a, b T) int) []T {
	if len(list) == 0 {
		return nil
	}
	list = slices.Clone(list)
	slices.SortFunc(list, order)
	return slices.Compact(list)
}
