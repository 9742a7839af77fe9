package table

import "net/netip"

// Route is a route of the kernel. The zero Route is none.
type Route struct {
	Prefix netip.Prefix
	Via    netip.Addr // the next hop, without a zone; zero in an unreachable route
	Index  int        // of the interface; 0 in an unreachable route
	Metric uint32
}

// Change makes one route out of another. Without Old it adds a route, and without New it removes one.
type Change struct{ Old, New Route }

// Interface is a network interface of the router.
type Interface struct {
	Index     int
	Name      string
	Up        bool           // administratively; it takes routes then, also without a carrier
	Addresses []netip.Prefix // its global IPv6 addresses, tentative ones too, each with the length of its on-link prefix
}

// NextHop is a neighbour of the router.
type NextHop struct {
	Via   netip.Addr
	Index int // of the interface
}
