package table

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/protocol/requestor"
)

// A route that is installed does not prove that packets arrive. This file has what the table contributes to the checks of that.

// Path is what the kernel would do with a packet.
type Path struct {
	NextHop             // zero if the packet is dropped; without Via if its destination is on the link
	Protocol      uint8 // of the route that wins
	Table, Metric uint32
	Ours          bool // one of our routes wins
	Connected     bool // the route of one of the router's own links wins
	Local         bool // the destination is the router's own address
	Unclear       bool // our routes have a table of their own, and this packet did not get there; one with a mark or a source address may
}

// Delivers reports whether a packet for a part of r's prefix is where it belongs if it takes the path p.
func (t *Table) Delivers(r Route, p Path) bool {
	if p.Ours || p.Local { // a longer prefix may be delegated too, and the customer's link may be a part of its prefix (RFC 6603)
		return true
	}
	i := t.reported[r.Index]
	isPointToPoint := i != nil && (i.Session || len(i.Peers) > 0)
	return p.Index == r.Index && (cmp.Or(p.Via, r.Prefix.Addr()) == r.Via || p.Connected || isPointToPoint)
}

// Routes returns the installed routes that lead to customers, in no order.
func (t *Table) Routes() []Route {
	return slices.DeleteFunc(slices.AppendSeq(make([]Route, 0, len(t.installed)), maps.Values(t.installed)), func(r Route) bool { return !r.Via.IsValid() })
}

// HasCarrier reports whether the interface with the index exists, is up, and has a carrier.
func (t *Table) HasCarrier(index int) bool {
	i := t.reported[index]
	return i != nil && i.Up && !i.NoCarrier
}

// Uplinks returns the indexes of up to most interfaces on which packets for the customers are likely to arrive. Nothing configures them, so it
// takes the best kind that there is: interfaces without routes to customers, if possible unlisted ones, and if possible with a global address.
func (t *Table) Uplinks(most int) []int {
	var kinds [4][]int
	for index, p := range t.ports {
		if t.HasCarrier(index) && len(t.routesOn[index]) == 0 {
			kind := 0
			if p.customer {
				kind += 2
			}
			if len(p.Addresses) == 0 {
				kind++
			}
			kinds[kind] = append(kinds[kind], index)
		}
	}
	for _, indexes := range kinds {
		if slices.Sort(indexes); len(indexes) > 0 {
			return indexes[:min(len(indexes), most)]
		}
	}
	return nil
}

// DeadPort is a customer interface without a carrier.
type DeadPort struct {
	Name      string
	Routes    int
	NoAddress bool // it has no global address: network managers take it away with the carrier
}

// DeadPorts returns the customer interfaces that are up and have no carrier, by name. Sessions are left out, because they end all day.
func (t *Table) DeadPorts() (dead []DeadPort) {
	for index, p := range t.ports {
		if i := t.reported[index]; p.customer && i.NoCarrier && !i.Session {
			dead = append(dead, DeadPort{i.Name, len(t.routesOn[index]), len(i.Addresses) == 0})
		}
	}
	slices.SortFunc(dead, func(a, b DeadPort) int { return cmp.Compare(a.Name, b.Name) })
	return dead
}

// UnlistedLinks returns the links that only interfaces outside Config.Interfaces are on, each with the address to ask by.
func (t *Table) UnlistedLinks() (links []netip.Prefix) {
	for a := range t.own {
		if p := t.unlistedPort(a); p != nil {
			links = append(links, t.linkOf(p.Addresses[slices.IndexFunc(p.Addresses, func(own netip.Prefix) bool { return own.Addr() == a })]))
		}
	}
	slices.SortFunc(links, netip.Prefix.Compare)
	return links
}

// unlistedPort returns the first interface that has the address a, or nil if there is none, or if a customer interface is on that link.
func (t *Table) unlistedPort(a netip.Addr) *port {
	if len(t.own[a]) == 0 || len(t.linkPorts(a)) > 0 {
		return nil
	}
	return t.ports[slices.Min(slices.Collect(maps.Keys(t.own[a])))]
}

// UnlistedRoutes returns the routes that a client needs, if this router has relayed for it on an interface outside Config.Interfaces.
func (t *Table) UnlistedRoutes(c *requestor.Client) (routes []Route) {
	levels := levelsOf(c)
	if len(levels) == 0 {
		return nil
	}
	own := levels[t.ownLevel(levels)]
	for _, p := range c.Prefixes {
		if i := t.unlistedPort(own.Link); i != nil && p.Valid > 0 && t.leases[p.Prefix.Masked()] == nil {
			routes = append(routes, Route{Prefix: p.Prefix.Masked(), Via: own.Peer, Index: i.Index})
		}
	}
	return routes
}

// IsUnlisted reports whether the interface with the index exists, and does not match Config.Interfaces.
func (t *Table) IsUnlisted(index int) bool { return t.ports[index] != nil && !t.ports[index].customer }
