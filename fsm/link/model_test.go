package link

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/fsm/binding"
)

// model is a table of links that is nothing but its definitions and the links that have client records: every question is
// answered by looking at all of them.
type model struct {
	definitions map[reportedAs]binding.Link
	records     map[string]int // client records by identity
}

// reportedAs is whose a definition is. What a source has replaced while it states its links again has a number of its own, until
// it has stated them all.
type reportedAs struct {
	source, label string
	leaving       int
}

func newModel() *model {
	return &model{definitions: map[reportedAs]binding.Link{}, records: map[string]int{}}
}

func (m *model) clone() *model {
	return &model{definitions: maps.Clone(m.definitions), records: maps.Clone(m.records)}
}

// canonical is all definitions in a form in which equal ones look equal.
func (m *model) canonical() string {
	out := map[reportedAs]string{}
	for as, l := range m.definitions {
		out[as] = fmt.Sprint(canonical(l.Prefixes, comparePrefixes), canonical(l.Names, strings.Compare), canonical(l.Relays, netip.Addr.Compare),
			canonical(l.Pools, comparePrefixes), l.Complete)
	}
	return fmt.Sprint(out)
}

func identityOfSet(prefixes ...netip.Prefix) string {
	return string(identityOf(canonical(prefixes, comparePrefixes)))
}

func prefixesOf(identity string) []netip.Prefix {
	var out []netip.Prefix
	for b := []byte(identity); len(b) > 0; b = b[octetsOfPrefix:] {
		out = append(out, netip.PrefixFrom(netip.AddrFrom16([16]byte(b)), int(b[16])))
	}
	return out
}

// configured is the identities of links that some source defines, sorted.
func (m *model) configured() []string {
	var out []string
	for _, l := range m.definitions {
		out = append(out, identityOfSet(l.Prefixes...))
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// others is the identities of all other links, sorted.
func (m *model) others() []string {
	configured := m.configured()
	var out []string
	for id, n := range m.records {
		if n > 0 && !slices.Contains(configured, id) {
			out = append(out, id)
		}
	}
	slices.Sort(out)
	return out
}

// allLongest is which of the links, sorted by identity, have the longest prefix that holds all of p.
func allLongest(links []string, p netip.Prefix) (best []string) {
	bits := -1
	for _, id := range links {
		for _, q := range prefixesOf(id) {
			if q.Bits() > p.Bits() || !q.Contains(p.Addr()) || q.Bits() < bits {
				continue
			}
			if q.Bits() > bits {
				best, bits = nil, q.Bits()
			}
			best = append(best, id)
		}
	}
	return best
}

// longest is the first of allLongest; "" for none.
func longest(links []string, p netip.Prefix) string { return first(allLongest(links, p)) }

func first(links []string) string { return append(links, "")[0] }

// holding is every link that holds the address by the longest prefix.
func (m *model) holding(a netip.Addr) []string {
	if links := allLongest(m.configured(), hostPrefix(a)); len(links) > 0 {
		return links
	}
	return allLongest(m.others(), hostPrefix(a))
}

func (m *model) listing(a netip.Addr) []string {
	var out []string
	for _, l := range m.definitions {
		if slices.Contains(l.Relays, a) {
			out = append(out, identityOfSet(l.Prefixes...))
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// define puts a definition in place of another; leaves tells whether the other stays until the source has stated all its links.
func (m *model) define(source string, l binding.Link, leaves bool) {
	as := reportedAs{source: source, label: l.Label}
	if old, known := m.definitions[as]; known && leaves && identityOfSet(old.Prefixes...) != identityOfSet(l.Prefixes...) {
		old.Names = nil
		left := as
		for at, x := range m.definitions {
			if at.source == source && at.leaving > 0 && identityOfSet(x.Prefixes...) == identityOfSet(old.Prefixes...) {
				delete(m.definitions, at)
			}
		}
		for left.leaving = 1; m.definitions[left].Label != ""; left.leaving++ {
		}
		m.definitions[left] = old
	}
	m.definitions[as] = l
}

func (m *model) named(source, name string) (l binding.Link) {
	for as, x := range m.definitions {
		if as.source == source && slices.Contains(x.Names, name) && (l.Label == "" || x.Label < l.Label) {
			l = x
		}
	}
	return l
}

// fitting is the identities of the configured links of which a prefix that of gives holds all of p, longest first.
func (m *model) fitting(p netip.Prefix, of func(binding.Link) []netip.Prefix) []string {
	bits := map[string]int{}
	for _, l := range m.definitions {
		for _, q := range of(l) {
			if id := identityOfSet(l.Prefixes...); q.Bits() <= p.Bits() && q.Contains(p.Addr()) {
				bits[id] = max(bits[id], q.Bits()+1)
			}
		}
	}
	return slices.SortedFunc(maps.Keys(bits), func(a, b string) int { return cmp.Or(bits[b]-bits[a], strings.Compare(a, b)) })
}

// proof is the links that a binding's own facts allow, best first.
func (m *model) proof(f Facts) []string {
	prefixes := func(l binding.Link) []netip.Prefix { return l.Prefixes }
	if !f.Delegated {
		return m.fitting(f.Prefix, prefixes)
	}
	pooled := m.fitting(f.Prefix, func(l binding.Link) []netip.Prefix { return l.Pools })
	if !f.LinkAddress.IsValid() {
		return pooled
	}
	served := append(m.fitting(hostPrefix(f.LinkAddress), prefixes), m.listing(f.LinkAddress)...)
	if len(served) == 0 {
		return pooled
	}
	both := slices.DeleteFunc(pooled, func(id string) bool { return !slices.Contains(served, id) })
	if len(both) > 0 {
		return both
	}
	return served
}

// home is Table.Home, with the anchor given as an identity.
func (m *model) home(f Facts, anchor string) string {
	named := ""
	l := m.named(f.Source, string(f.Name))
	if l.Label != "" && len(f.Name) > 0 {
		named = identityOfSet(l.Prefixes...)
	}
	switch links := m.proof(f); {
	case slices.Contains(links, named):
		return named
	case len(links) > 0:
		return links[0]
	case l.Complete && (!f.Delegated || f.LinkAddress.IsValid()):
		named = ""
	}
	if named != "" {
		return named
	}
	if a := f.LinkAddress; a.IsValid() {
		if id := longest(m.configured(), hostPrefix(a)); id != "" {
			return id
		}
		if listing := m.listing(a); len(listing) > 0 {
			if id := longest(listing, f.Prefix); id != "" {
				return id
			}
			return listing[0]
		}
		return identityOfSet(usualSubnet(a))
	}
	if f.Delegated && anchor != "" {
		return anchor
	}
	if id := longest(m.configured(), f.Prefix); id != "" {
		return id
	}
	if f.Delegated {
		return identityOfSet(f.Prefix)
	}
	return identityOfSet(usualSubnet(f.Prefix.Addr()))
}

func (m *model) relays(identity string) []netip.Addr {
	var out []netip.Addr
	for _, l := range m.definitions {
		if identityOfSet(l.Prefixes...) == identity {
			out = append(out, l.Relays...)
		}
	}
	return canonical(out, netip.Addr.Compare)
}

func (m *model) labels(identity string) []string {
	var out []string
	for as, l := range m.definitions {
		if identityOfSet(l.Prefixes...) == identity {
			out = append(out, as.source+"/"+as.label)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// representative tries every address at which some link's prefix begins, or the one behind it ends.
func (m *model) representative(identity string) netip.Addr {
	var edges []netip.Addr
	for _, id := range append(m.configured(), m.others()...) {
		for _, p := range prefixesOf(id) {
			edges = append(edges, p.Addr())
			if a := after(p); a.IsValid() {
				edges = append(edges, a)
			}
		}
	}
	edges = canonical(edges, netip.Addr.Compare)
	for _, p := range prefixesOf(identity) {
		for _, a := range edges {
			if p.Contains(a) && first(m.holding(a)) == identity {
				return a
			}
		}
	}
	if relays := m.relays(identity); len(relays) > 0 {
		return relays[0]
	}
	return prefixesOf(identity)[0].Addr()
}

// id is the number that the table has for an identity; 0 for none.
func id(l *Links, identity string) binding.LinkID {
	for id := range l.All() {
		if bytes.Equal(l.Identity(id), []byte(identity)) {
			return id
		}
	}
	return 0
}

func hostPrefix(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a, a.BitLen()) }
