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

// parts divides the entries of a client into parts, and iterates over the parts. A part is a group of entries with the same relay chain.
type parts struct {
	client    *binding.Client
	entries   []binding.Entry // the entries of the current part, in the same order as in the client
	chain     binding.Chain   // the relay chain of the current part; not set by takeWhole
	isDivided bool            // false if the whole client is one part
	defaults  defaultChains

	order  []int           // indexes of the client's entries, grouped by part
	rest   int             // the index in p.order at which the next part begins
	first  []int           // for each entry of the client, the index of the first entry of its part
	memory []binding.Entry // reusable buffer for p.entries
}

// takeWhole puts all entries of a client into a single part, which becomes the current part.
func (p *parts) takeWhole(c *binding.Client) {
	p.client, p.entries = c, c.Entries
	p.isDivided = false
	p.skipRest()
}

// takePartOf sets the current part to the part that contains the given entry. The client's other parts are skipped.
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

// divide groups the client's entries into parts by relay chain, and goes to the first part. It leaves out the entries for which keep returns false.
func (p *parts) divide(f *filter, c *binding.Client, keep func(*binding.Entry) bool) {
	p.client, p.entries = c, nil
	p.isDivided, p.defaults = true, findDefaultChains(f, c.Entries)
	p.order, p.rest = p.order[:0], 0
	for i := range c.Entries {
		p.order = append(p.order, i)
	}
	p.divideRest(keep)
}

// divideRest regroups the entries of the current part and of all later parts, and goes to the first new part. It leaves out the entries for which
// keep returns false. keep is allowed to modify an entry.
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

// firstOfCurrent returns the index in p.client.Entries of the current part's first entry. Call it only after divide.
func (p *parts) firstOfCurrent() int { return p.order[p.rest-len(p.entries)] }

// chainAt returns the relay chain with which p.client.Entries[i] is sent.
func (p *parts) chainAt(i int) binding.Chain { return p.defaults.chainOf(&p.client.Entries[i]) }

// forget clears all pointers into the view, and keeps the buffers for reuse.
func (p *parts) forget() {
	clear(p.memory[:cap(p.memory)])
	*p = parts{memory: p.memory, order: p.order[:0], first: p.first}
}

// defaultChains holds the relay chains to use for entries that have no relay chain of their own. Such entries exist because a source of leases may
// send the chain with only some of a client's bindings.
type defaultChains struct{ forActive, forEnds binding.Chain }

// chainOf returns the relay chain with which an entry is sent. This is the entry's own chain, or the default chain if the entry has none.
func (d *defaultChains) chainOf(e *binding.Entry) binding.Chain {
	switch {
	case len(e.Chain) > 0:
		return e.Chain
	case isEnd(e):
		return d.forEnds
	}
	return d.forActive
}

// findDefaultChains chooses the relay chains to use for a client's entries that have no chain of their own. Normally the client has one chain (see
// findOnlyChain), and that chain is the default. If the bindings in force have several different chains, there is no default.
//
// Queries by relay-id or remote-id are an exception. They prefer a chain that matches the query, because an entry may have been sent with that chain
// before. If the bindings in force have several chains, this exception applies only to ended bindings.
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

// findOnlyChain returns the entry that provides the client's relay chain, or nil. It ignores entries without a chain. It chooses the first binding
// in force. If no binding is in force, it chooses the entry that changed last. hasSeveral is true if the bindings in force have different chains.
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
