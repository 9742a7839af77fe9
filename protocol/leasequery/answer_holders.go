package leasequery

import "github.com/leasehold/leasehold/fsm/binding"

// holders is how an answer looks up who has, or had, the addresses and prefixes of the current client. One client can have thousands of
// leases, and be looked up for each of them. So for each lease only the entries about it are read, and a client is read whole only once.
type holders struct {
	cursor binding.Cursor // of holdersOf

	// The client that was read whole last.
	link     binding.LinkID // 0 for none
	duid     []byte
	at       binding.Time // what is in force was found out for this time
	on       [1]binding.LinkID
	whole    binding.Cursor
	received received
	without
}

// holdersOf begins a walk over the clients that have the address or prefix of an entry. It may show only their entries for it.
func (a *Answer) holdersOf(e *binding.Entry, q binding.Query) binding.Cursor {
	if a.holders == nil {
		a.holders = new(holders)
	}
	q.By, q.Key, q.Only = binding.ByAddress, binding.Key{Prefix: e.Prefix, Delegated: e.Kind == binding.PD}, true
	return a.begin(&a.holders.cursor, q)
}

// gets reports whether the requestor gets a binding in force that holdersOf has found. It does if the binding is sent together with one that
// the requestor follows. newest is the newest change of all that is sent together. The client o is overwritten.
func (a *Answer) gets(o *binding.Client, sought binding.Entry) (newest uint64, ok bool) {
	h := a.holders
	if h.link != o.Link || string(h.duid) != string(o.DUID) || h.at != a.now {
		h.link, h.duid, h.at, h.on[0] = o.Link, append(h.duid[:0], o.DUID...), a.now, o.Link
		a.begin(&h.whole, binding.Query{By: binding.ByClientID, Value: h.duid, Links: h.on[:]}).Next(o)
		a.keepPermitted(o)
		h.without = a.findWithout(o.Entries)
		h.received.note(a, &h.without, o.Entries)
	}
	r := h.received.of(h.chainOf(&sought))
	return r.newest, r.gets
}

// received says for each relay chain of a client what the requestor gets of the bindings with it.
type received []receivedChain

type receivedChain struct {
	chain  binding.Chain
	newest uint64 // the newest change of all that is sent together
	gets   bool   // whether Answer.follows is true for a binding in force
}

// note finds out what the requestor gets of a client with these entries, which must all be such as it may see.
func (r *received) note(a *Answer, w *without, entries []binding.Entry) {
	*r = (*r)[:0]
	var c *receivedChain
	for i := range entries {
		e := &entries[i]
		chain := w.chainOf(e)
		if c == nil || string(c.chain) != string(chain) {
			if c = r.of(chain); c == nil {
				*r = append(*r, receivedChain{chain: chain})
				c = &(*r)[len(*r)-1]
			}
		}
		c.newest = max(c.newest, e.Change)
		c.gets = c.gets || a.inForce(e) && a.follows(e)
	}
}

// follows reports whether an entry matches the query, or would match a subscription with the same query. The two differ in a query by address
// for a span of time: its answer selects one address or prefix, but a subscription gets every prefix that contains the address. The result
// must not depend on which prefix resolveChanged is trying, because holders caches it for the whole answer.
func (a *Answer) follows(e *binding.Entry) bool {
	if a.asked.IsValid() {
		return e.Prefix.Contains(a.asked)
	}
	return a.matches(e)
}

// of returns what the requestor gets of the bindings with this relay chain; nil if the client has none.
func (r received) of(chain binding.Chain) *receivedChain {
	for i := range r {
		if string(r[i].chain) == string(chain) {
			return &r[i]
		}
	}
	return nil
}
