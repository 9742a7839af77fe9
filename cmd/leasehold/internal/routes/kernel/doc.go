// Package kernel reads, changes and watches the IPv6 routes of Linux, by netlink. It touches only routes in one table that have
// the routing protocol number Protocol. The caller decides which routes should exist. It needs Linux 4.20 or later; on other
// systems Open fails.
package kernel

// Protocol marks our routes. Neither iproute2 nor a routing daemon uses the number.
const Protocol = 139

// Config selects the routing table and the interfaces.
type Config struct {
	Table    uint32 // 0: the main table, or that of the VRF
	VRF      string // the name of the VRF's device; "": none
	ReadOnly bool   // Open does not check the right to change routes, and Apply fails
}
