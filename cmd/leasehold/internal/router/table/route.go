package table

import (
	"net/netip"
	"time"
)

// Route is a route of the kernel. The zero Route is none.
type Route struct {
	Prefix netip.Prefix
	// Via is the next hop, without a zone. In a host route without a gateway, Via is the destination itself. In an unreachable route, Via is zero.
	Via     netip.Addr
	Index   int // the index of the outgoing interface; 0 in an unreachable route
	Metric  uint32
	Altered bool // another program has given it further next hops, an expiry or the like
}

// Change replaces the route Old with New. Without Old it adds a route, and without New it removes one.
type Change struct{ Old, New Route }

// Interface is a network interface of the router.
type Interface struct {
	Index     int
	Name      string
	Up        bool           // administratively up; the interface then accepts routes, even without a carrier
	NoCarrier bool           // it is up, but has no link to the other end
	Addresses []netip.Prefix // its global IPv6 addresses, tentative ones too, each with the length of its on-link prefix
	Peers     []netip.Addr   // the link-local addresses of the other end of a point-to-point interface
	Session   bool           // the interface belongs to one session, as with PPP, so the next customer may get the same name
	Parent    int            // for the interface of a virtual router (VRRP), the index of the underlying interface
	PeerSince time.Time      // when it got its peer
}

// Update is what has changed in the kernel.
type Update struct {
	All        bool        // Interfaces has every interface, not only those that have changed
	Interfaces []Interface // the interfaces that are new or have changed
	Removed    []int       // indexes of interfaces; one that is also in Interfaces was made anew
	WentDown   []int       // indexes of interfaces that have lost their routes; they may be up again
	Deleted    []Route     // the routes that the kernel or another program has deleted
	ReadRoutes bool        // routes have changed in another way: call SetRoutes
}

// NextHop is a neighbour of the router.
type NextHop struct {
	Via   netip.Addr
	Index int // of the interface
}
