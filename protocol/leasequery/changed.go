package leasequery

import (
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// look selects what to send about the current part of a client.
func (a *Answer) look() bool {
	if a.span == nil {
		return a.examine()
	}
	a.placeOnEmptied()
	return a.touched() && a.choose(allChanges.to, *a.span, a.span.to) && a.divide() && a.refresh()
}

// emptied is what a query for a span of time needs to know of links that its link-address selected only because of bindings that have ended
// since. Their ends must be sent, but nothing else from these links.
type emptied struct {
	linkAddress netip.Addr
	walked      []binding.LinkID // these links and those that are selected, sorted
	refused     *refusal         // the answer if there is no end to send and no link is selected
}

// endSelecter is a view that can also find links by what has ended there.
type endSelecter interface {
	// SelectEnded appends to dst the links with ends of bindings whose chain's LinkAddress is exactly the link-address.
	SelectEnded(dst []binding.LinkID, linkAddress netip.Addr) []binding.LinkID
}

// findEmptied finds the links that the link-address no longer selects because the bindings behind it have ended; nil if there are none.
func (a *Answer) findEmptied(linkAddress netip.Addr, selected []binding.LinkID) *emptied {
	v, ok := a.view.(endSelecter)
	if !ok {
		return nil
	}
	all := v.SelectEnded(slices.Clone(selected), linkAddress)
	slices.Sort(all)
	if all = slices.Compact(all); len(all) == len(selected) {
		return nil
	}
	return &emptied{linkAddress: linkAddress, walked: all}
}

// placeOnEmptied finds out whether the current client is on a link from which only ends are sent.
func (a *Answer) placeOnEmptied() {
	if a.emptied == nil {
		return
	}
	a.leaving, a.formerly = !isLink(a.selection.Links, a.current.client.Link), netip.Addr{}
	if a.leaving {
		a.formerly = a.emptied.linkAddress
	}
}

// touched reports whether the newest change of the current bindings, or an end, lies in the span of time that the query asks for.
func (a *Answer) touched() bool {
	newest := uint64(0)
	for i := range a.current.entries {
		e := &a.current.entries[i]
		if e.State != binding.Active && a.span.has(e.Change) {
			return true
		}
		newest = max(newest, e.Change)
	}
	return a.span.has(newest) || a.current.arrived
}

// When an address has moved to another client, the end of the old lease must be sent before the new lease, whatever the order of the
// clients. So the answer to a query for a span of time takes two walks. The first sends the clients with ends of addresses that another
// client has now, the second all others. If a client of the first walk itself has such an address, as when two clients have exchanged
// theirs, the first walk sends only its ends.

// divide keeps those entries of the current client that belong to this walk, and reports whether there are any.
func (a *Answer) divide() bool {
	p := &a.current
	given, contested := false, false
	for _, i := range p.shown {
		e := &p.entries[i]
		if e.State != binding.Active {
			given = given || a.heldElsewhere(e, binding.Query{})
		} else if !p.exit {
			contested = contested || a.heldElsewhere(e, binding.Query{Ended: true})
		}
	}
	switch {
	case !given:
		return a.walks == 1
	case !contested:
		return a.walks == 0
	}
	kept := p.shown[:0]
	for _, i := range p.shown {
		e := &p.entries[i]
		if (e.State != binding.Active && a.heldElsewhere(e, binding.Query{})) == (a.walks == 0) {
			kept = append(kept, i)
		}
	}
	p.shown = kept
	return len(kept) > 0
}

// heldElsewhere reports whether another client has, or had, the address or prefix of the entry.
func (a *Answer) heldElsewhere(e *binding.Entry, q binding.Query) bool {
	for cursor := a.holdersOf(e, q); cursor.Next(&a.other); {
		if a.other.Link != a.current.client.Link || string(a.other.DUID) != string(a.current.client.DUID) {
			return true
		}
	}
	return false
}

// walkAgain begins the second walk over the clients, and reports whether it has a client.
func (a *Answer) walkAgain() bool {
	if a.span == nil || a.walks > 0 {
		return false
	}
	a.walks++
	a.cursor = a.walk()
	return a.cursor.Next(&a.current.client)
}

// resolveChanged is resolveAddress for a span of time. It finds the clients that have exactly that address, or had it in that time; if
// there are none, those of the longest delegated prefix around it. If there are none either, the answer is that of resolveAddress.
func (a *Answer) resolveChanged(address netip.Addr, links []binding.LinkID) *refusal {
	r := a.resolveAddress(address, links)
	a.cursor, a.found, a.asked = nil, false, address
	if r != nil && !isUnicast(address) {
		return r
	}
	a.selection = binding.Query{By: binding.ByAddress, Links: links, Ended: true}
	a.selection.Key = binding.Key{Prefix: netip.PrefixFrom(address, address.BitLen())}
	if a.findsChanged() {
		return nil
	}
	if _, _, inForce := a.view.FindAddress(address); inForce {
		return r
	}
	for bits := address.BitLen(); bits >= 0; bits-- {
		a.selection.Key = binding.Key{Prefix: netip.PrefixFrom(address, bits).Masked(), Delegated: true}
		if a.findsChanged() {
			return nil
		}
	}
	return r
}

// findsChanged begins the walk over the selection, and reports whether it has a client for the answer.
func (a *Answer) findsChanged() bool {
	for c := a.walk(); c.Next(&a.current.client); {
		a.part()
		for more := true; more; more = a.nextPart() {
			if a.touched() && a.choose(allChanges.to, *a.span, a.span.to) {
				a.cursor = a.walk()
				return true
			}
		}
	}
	return false
}
