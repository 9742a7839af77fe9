package leasequerytest

import (
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
)

// View is a snapshot of a test State. It implements the methods that find links and bindings. All other methods come from an embedded view of an empty
// store.
type View struct {
	*store.View

	state    *State
	links    []Link
	bindings []Binding
	clock    binding.Time
	released bool
}

// Index always returns 1, because the test state has no Raft log.
func (v *View) Index() uint64 { return 1 }

// Clock returns the state's clock at the moment when the view was taken. The first argument of State.SetTime sets that clock.
func (v *View) Clock() binding.Time { return v.clock }

// SelectLinks finds the links that match the given link-address of a query, and appends their ids to dst.
func (v *View) SelectLinks(dst []binding.LinkID, a netip.Addr) []binding.LinkID {
	var out []binding.LinkID
	for _, l := range v.links {
		if slices.Contains(l.Relays, a) {
			out = append(out, l.ID)
		}
	}
	if id, ok := v.LinkHolding(a); ok {
		out = append(out, id)
	}
	for _, b := range v.bindings {
		if la, ok := b.Chain.LinkAddress(); ok && la == a && b.State == binding.Active {
			out = append(out, b.Link)
		}
	}
	slices.Sort(out)
	return append(dst, slices.Compact(out)...)
}

// LinkHolding returns the link whose prefix contains the address, by longest prefix match.
func (v *View) LinkHolding(a netip.Addr) (id binding.LinkID, ok bool) {
	best := -1
	for _, l := range v.links {
		for _, p := range l.Prefixes {
			if p.Contains(a) && p.Bits() > best {
				id, ok, best = l.ID, true, p.Bits()
			}
		}
	}
	return id, ok
}

// Representative returns the lowest address for which LinkHolding returns this link. Usually this is the first address of one of the link's
// prefixes. But that prefix may begin with a longer prefix of another link; the result is then the first address after the longer prefix.
func (v *View) Representative(id binding.LinkID) netip.Addr {
	best := netip.Addr{}
	for _, p := range v.LinkPrefixes(id) {
		for a := p.Addr(); a.IsValid() && p.Contains(a); a = v.behind(a, p) {
			if holder, _ := v.LinkHolding(a); holder == id && (!best.IsValid() || a.Less(best)) {
				best = a
				break
			}
		}
	}
	return best
}

// behind returns the first address after the longest prefix that lies inside p and contains a. It returns the zero Addr if there is no such
// prefix.
func (v *View) behind(a netip.Addr, p netip.Prefix) netip.Addr {
	longest := p
	for _, l := range v.links {
		for _, q := range l.Prefixes {
			if q.Bits() > longest.Bits() && q.Contains(a) {
				longest = q
			}
		}
	}
	if longest == p {
		return netip.Addr{}
	}
	last := longest.Addr().As16()
	for bit := longest.Bits(); bit < 128; bit++ {
		last[bit/8] |= 1 << (7 - bit%8)
	}
	return netip.AddrFrom16(last).Next()
}

// LinkPrefixes returns the prefixes of a link, or nil if the link is unknown.
func (v *View) LinkPrefixes(id binding.LinkID) []netip.Prefix {
	for _, l := range v.links {
		if l.ID == id {
			return l.Prefixes
		}
	}
	return nil
}

// FindAddress returns the key and link of the active binding of exactly this address. It ignores delegated prefixes.
func (v *View) FindAddress(a netip.Addr) (binding.Key, binding.LinkID, bool) {
	for _, b := range v.bindings {
		if b.State == binding.Active && b.Kind != binding.PD && b.Prefix.Addr() == a {
			return binding.Key{Prefix: b.Prefix}, b.Link, true
		}
	}
	return binding.Key{}, 0, false
}

// FindDelegated returns the key and link of the longest active delegated prefix that contains the address.
func (v *View) FindDelegated(a netip.Addr) (key binding.Key, link binding.LinkID, ok bool) {
	for _, b := range v.bindings {
		if b.State == binding.Active && b.Kind == binding.PD && b.Prefix.Contains(a) && (!ok || b.Prefix.Bits() > key.Prefix.Bits()) {
			key, link, ok = binding.Key{Prefix: b.Prefix, Delegated: true}, b.Link, true
		}
	}
	return key, link, ok
}

// Select returns a cursor over the clients that match the query.
func (v *View) Select(q binding.Query) binding.Cursor { return &cursor{view: v, query: q} }

// Reselect ignores the old cursor, and returns the result of Select.
func (v *View) Reselect(_ binding.Cursor, q binding.Query) binding.Cursor { return v.Select(q) }

// Release marks the view as released. A second call panics.
func (v *View) Release() {
	if v.released {
		panic("view released twice")
	}
	v.released = true
	v.View.Release()
	v.state.mu.Lock()
	defer v.state.mu.Unlock()
	v.state.open--
}

// cursor iterates over the bindings of the test state. It returns data in buffers that the next call overwrites, as binding.Cursor allows.
// This reveals code that keeps a slice for too long.
type cursor struct {
	view  *View
	query binding.Query
	at    int
	duid  []byte
	text  []byte // chains and options
}

// Next stores the next matching client in *out, and reports whether there was one.
func (c *cursor) Next(out *binding.Client) bool {
	if c.view.released {
		panic("cursor used after its view was released")
	}
	all := c.view.bindings
	for c.at < len(all) {
		first, matched := c.at, false
		for ; c.at < len(all) && all[c.at].Link == all[first].Link && all[c.at].DUID == all[first].DUID; c.at++ {
			matched = matched || c.matches(&all[c.at])
		}
		if matched {
			c.fill(out, all[first:c.at])
			return true
		}
	}
	return false
}

// fill overwrites out with the client whose bindings are in group.
func (c *cursor) fill(out *binding.Client, group []Binding) {
	c.duid = append(c.duid[:0], group[0].DUID...)
	out.Link, out.DUID, out.Entries = group[0].Link, c.duid, out.Entries[:0]
	octets := 0
	for i := range group {
		octets += len(group[i].Chain) + len(group[i].Options)
	}
	c.text = slices.Grow(c.text[:0], octets)
	for i := range group {
		e := group[i].Entry
		e.Chain, e.Options = c.copy(e.Chain), c.copy(e.Options)
		out.Entries = append(out.Entries, e)
	}
}

// copy appends b to c.text, and returns the appended copy. c.text must already have enough capacity.
func (c *cursor) copy(b []byte) []byte {
	c.text = append(c.text, b...)
	return c.text[len(c.text)-len(b) : len(c.text) : len(c.text)]
}

func (c *cursor) matches(b *Binding) bool {
	q := &c.query
	if b.State != binding.Active || ((q.Links != nil || q.By == binding.ByLinkAddress) && !slices.Contains(q.Links, b.Link)) {
		return false
	}
	switch q.By {
	case binding.ByAddress:
		return b.Prefix == q.Key.Prefix && (b.Kind == binding.PD) == q.Key.Delegated
	case binding.ByClientID:
		return b.DUID == string(q.Value)
	case binding.ByRelayID:
		return b.Chain.HasRelayID(q.Value)
	case binding.ByRemoteID:
		return b.Chain.HasRemoteID(q.Value)
	}
	return true
}
