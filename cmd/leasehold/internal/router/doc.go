// Package router implements `leasehold routes`, which runs on a Linux router with a DHCPv6 relay. It asks a leasequery server, of
// any vendor, for the prefixes that are delegated behind the router, and keeps a kernel route for each prefix (RFC 8987 4.3).
//
// Package table computes the routes, and package kernel talks to the kernel by netlink. This package connects these two packages: it sends
// queries (ask.go), schedules the queries and subscribes to the changes between them (follow.go) or asks for them (poll.go), takes the DHCP
// server's replies from package reply (exchanges.go), installs routes (install.go), and keeps the
// state file (state.go). It also checks that packets can reach the customers (check.go), and makes findings of what it sees (findings.go), for
// its own log and metrics and for doctor.
package router
