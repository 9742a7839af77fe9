// Package kernel reads, changes and watches the IPv6 routes of Linux, by netlink. It works on one routing table, and only on routes whose
// routing protocol number is the constant Protocol. The caller decides which routes should exist. The package needs Linux 4.20 or later; on
// other systems Open fails.
package kernel

// Protocol marks our routes. Neither iproute2 nor a routing daemon uses the number.
const Protocol = 139

// Config selects the routing table and the interfaces.
type Config struct {
	Table    uint32 // the routing table; 0 selects the main table, or the VRF's table
	VRF      string // the name of the VRF's device; empty if no VRF is used
	ReadOnly bool   // Open does not check the right to change routes, and Apply fails
}
