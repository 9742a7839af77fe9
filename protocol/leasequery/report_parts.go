package leasequery

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Several devices on one link may have the same DUID, each behind its own port (RFC 8987 3.4), and a device that has moved may still have
// old bindings. Relays make routes from relay data, so it has to describe exactly the bindings beside it. Therefore a client's bindings are
// sent in parts: each part has the bindings with one relay chain, which must be the same in all octets.

// parts divides the entries of a client by their relay chains, and goes through these parts one by one.
type parts struct {
	client    *binding.Client
	entries   []binding.Entry // of the current part, in the client's order
	chain     binding.Chain   // of the current part; not set by takeWhole
	isDivided bool            // false if the whole client is one part
	defaults  defaultChains

	order  []int           // indexes of the client's entries, part by part
	rest   int             // where in order the next part begins
	first  []int           // for each entry of the client, the index of the first entry of its part
	memory []binding.Entry // for entries
}

// takeWhole makes all entries of a client one part.
func (p *parts) takeWhole(c *binding.Client) {
	p.client, p.entries = c, c.Entries
	p.isDivided = false
	p.skipRest()
}

// takePartOf makes the part with the given entry the current and only one.
func (p *parts) takePartOf(f *filter, c *binding.Client, entry *binding.Entry) {
	p.takeWhole(c)
	if haveOneChain(c.Entries) {
		p.chain = entry.Chain
		return
	}
	p.isDivided, p.defaults = true, findDefaultChains(f, c.Entries)
	p.chain, p.memory = p.defaults.chainOf(entry), p.memory[:0]
	for i := range c.Entries {
		if bytes.Equal(p.chainAt(i), p.chain) {
			p.memory = append(p.memory, c.Entries[i])
		}
	}
	p.entries = p.memory
}

// divide makes parts of the entries for which keep returns true, and goes to the first part.
func (p *parts) divide(f *filter, c *binding.Client, keep func(*binding.Entry) bool) {
	p.client, p.entries = c, nil
	p.isDivided, p.defaults = true, findDefaultChains(f, c.Entries)
	p.order, p.rest = p.order[:0], 0
	for i := range c.Entries {
		p.order = append(p.order, i)
	}
	p.divideRest(keep)
}

// divideRest is like divide, for the entries of the current part and of the later parts. keep may change an entry.
func (p *parts) divideRest(keep func(*binding.Entry) bool) {
	kept := p.order[:0]
	for _, i := range p.order[p.rest-len(p.entries):] {
		if keep(&p.client.Entries[i]) {
			kept = append(kept, i)
		}
	}
	p.order, p.rest = kept, 0
	p.sort()
	p.next()
}

// sort groups p.order by relay chain. The groups come in the order of their first entries.
func (p *parts) sort() {
	slices.SortFunc(p.order, func(x, y int) int { return cmp.Or(bytes.Compare(p.chainAt(x), p.chainAt(y)), cmp.Compare(x, y)) })
	p.first = slices.Grow(p.first[:0], len(p.client.Entries))[:len(p.client.Entries)]
	first := -1
	for _, i := range p.order {
		if first < 0 || !bytes.Equal(p.chainAt(first), p.chainAt(i)) {
			first = i
		}
		p.first[i] = first
	}
	slices.SortFunc(p.order, func(x, y int) int { return cmp.Or(cmp.Compare(p.first[x], p.first[y]), cmp.Compare(x, y)) })
}

func (p *parts) hasNext() bool { return p.rest < len(p.order) }

// skipRest drops the parts after the current one.
func (p *parts) skipRest() { p.rest = len(p.order) }

// next goes to the client's next part. It returns false if there is none.
func (p *parts) next() bool {
	if !p.hasNext() {
		return false
	}
	p.chain, p.memory = p.chainAt(p.order[p.rest]), p.memory[:0]
	for ; p.hasNext() && bytes.Equal(p.chainAt(p.order[p.rest]), p.chain); p.rest++ {
		p.memory = append(p.memory, p.client.Entries[p.order[p.rest]])
	}
	p.entries = p.memory
	return true
}

// firstOfCurrent returns the index, in the client, of the first entry of the current part. Call it only after divide.
func (p *parts) firstOfCurrent() int { return p.order[p.rest-len(p.entries)] }

// chainAt returns the relay chain under which the client's entry with the index i is sent.
func (p *parts) chainAt(i int) binding.Chain { return p.defaults.chainOf(&p.client.Entries[i]) }

// forget drops all pointers into the view, and keeps the memory.
func (p *parts) forget() {
	clear(p.memory[:cap(p.memory)])
	*p = parts{memory: p.memory, order: p.order[:0], first: p.first}
}

// defaultChains has the relay chains for those entries of a client that have none of their own. A source may send the chain with only some bindings.
type defaultChains struct{ forActive, forEnds binding.Chain }

// chainOf returns the relay chain under which an entry is sent.
func (d *defaultChains) chainOf(e *binding.Entry) binding.Chain {
	switch {
	case len(e.Chain) > 0:
		return e.Chain
	case isEnd(e):
		return d.forEnds
	}
	return d.forActive
}

// findDefaultChains returns the default chains of a client with these entries. The default is the client's only chain. A client with several has
// none. In a query by relay, a chain that matches the query is preferred, because an entry may have been sent with that chain before.
func findDefaultChains(f *filter, entries []binding.Entry) defaultChains {
	only, hasSeveral := findOnlyChain(f, entries)
	if only == nil {
		return defaultChains{}
	}
	var match *binding.Entry
	if f.isByRelay() && (hasSeveral || !f.matches(only)) {
		if i := slices.IndexFunc(entries, func(e binding.Entry) bool { return f.matches(&e) }); i >= 0 {
			match = &entries[i]
		}
	}
	switch {
	case !hasSeveral:
		chain := cmp.Or(match, only).Chain
		return defaultChains{chain, chain}
	case match != nil:
		return defaultChains{forEnds: match.Chain}
	}
	return defaultChains{}
}

// findOnlyChain returns an entry with a relay chain: the first in force, or else the one that changed last. hasSeveral is true if the bindings in
// force have different chains.
func findOnlyChain(f *filter, entries []binding.Entry) (_ *binding.Entry, hasSeveral bool) {
	var inForce, ended *binding.Entry
	for i := range entries {
		switch e := &entries[i]; {
		case len(e.Chain) == 0:
		case !f.isInForce(e):
			if ended == nil || e.Change > ended.Change {
				ended = e
			}
		case inForce == nil:
			inForce = e
		default:
			hasSeveral = hasSeveral || !bytes.Equal(inForce.Chain, e.Chain)
		}
	}
	return cmp.Or(inForce, ended), hasSeveral
}
