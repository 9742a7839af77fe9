package table

import (
	"fmt"
	"net/netip"
	"slices"
)

// shortestPrefix is the fewest bits that a delegated prefix can have. A wrong lease must not take over the default route.
const shortestPrefix = 16

// place returns the route of a lease, or why it has none. It returns neither while the lease's interface is down or not there.
func (t *Table) place(l *Lease) (r Route, why string) {
	if l.adopted != nil {
		r = *l.adopted
		r.Metric = t.config.Metric
		if i := t.byIndex[r.Index]; i == nil && t.installed[l.Prefix] != r || i != nil && !i.Up {
			return Route{}, ""
		}
		return r, ""
	}
	if !l.Prefix.Addr().IsGlobalUnicast() || l.Prefix.Addr().Is4In6() || l.Prefix.Bits() < shortestPrefix {
		return r, "this is no prefix that can be delegated"
	}
	via, i, why := t.nextHop(l)
	switch link := t.links[l.Link]; {
	case why != "" && link != nil && !link.present && link.further == nil && len(l.Levels) <= 1:
		return r, ""
	case why != "":
		return r, why
	case !via.IsLinkLocalUnicast() && !via.IsGlobalUnicast():
		return r, fmt.Sprintf("its peer-address %v is no next hop", via)
	case !i.Up:
		return r, ""
	}
	return Route{Prefix: l.Prefix, Via: via, Index: i.Index, Metric: t.config.Metric}, ""
}

// nextHop finds the neighbour that a client is, or is behind: the peer-address in the level that this router's relay wrote.
func (t *Table) nextHop(l *Lease) (via netip.Addr, _ *Interface, why string) {
	if len(l.Levels) == 0 {
		if !l.Address.IsValid() {
			return via, nil, "the server has no relay data for it, and its client has no address (in Kea, set store-extended-info)"
		}
		_, on := longest(t.onLink, t.onLengths, l.Address)
		i, why := only(on, l.Address)
		return l.Address, i, why
	}
	for _, level := range slices.Backward(l.Levels) {
		if have := t.byAddress[level.Link]; len(have) > 0 {
			return t.byLevel(level, have)
		}
	}
	inner := l.Levels[len(l.Levels)-1]
	_, on := longest(t.onLink, t.onLengths, inner.Link)
	link := t.links[l.Link]
	if len(on) > 0 || link == nil || link.further == nil || len(l.Levels) == 1 { // such as by the other router of a pair, whose Interface-Ids are its own
		i, why := only(on, inner.Link)
		return inner.Peer, i, why
	}
	// This router's relay wrote no link-address, because the message came from a relay (RFC 8415 19.1.2).
	for _, level := range slices.Backward(l.Levels[:len(l.Levels)-1]) {
		if _, on := longest(t.onLink, t.onLengths, level.Peer); len(on) > 0 && len(t.byAddress[level.Peer]) == 0 {
			return t.byLevel(level, on)
		}
	}
	if i := t.byName[link.further.Interface]; i != nil {
		return l.Levels[len(l.Levels)-2].Peer, i, ""
	}
	return via, nil, fmt.Sprintf("its relay data does not say which interface leads to %v: name one that exists in further_links", l.Link)
}

// byLevel chooses among the interfaces that fit a level of this router's relay. Its Interface-Id may be a number from before a restart, so
// it counts only if the configuration says what it means.
func (t *Table) byLevel(level Level, fit []*Interface) (via netip.Addr, _ *Interface, why string) {
	name := t.config.IDs[string(level.ID)]
	if name == "" && t.config.IDsAreNames {
		name = string(level.ID)
	}
	if name != "" {
		if i := t.byName[name]; i != nil && slices.ContainsFunc(i.Addresses, func(a netip.Prefix) bool { return a.Addr() == level.Link || a.Contains(level.Peer) }) {
			return level.Peer, i, ""
		}
		return via, nil, fmt.Sprintf("its Interface-Id means interface %q, which is not there or does not have link-address %v", name, level.Link)
	}
	i, why := only(fit, level.Link)
	if i != nil && t.fixed[i.Name] {
		return via, nil, fmt.Sprintf("its Interface-Id (%x) is not in interface_ids.fixed", level.ID)
	}
	return level.Peer, i, why
}

// only returns the one interface that is on the link of an address.
func only(on []*Interface, a netip.Addr) (_ *Interface, why string) {
	switch len(on) {
	case 0:
		return nil, fmt.Sprintf("no interface is on the link of %v", a)
	case 1:
		return on[0], ""
	}
	return nil, fmt.Sprintf("%s and %s are both on the link of %v, and no Interface-Id says which is meant (see interface_ids)", on[0].Name, on[1].Name, a)
}
