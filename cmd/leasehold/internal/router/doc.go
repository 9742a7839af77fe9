// Package router implements `leasehold routes`, which runs on a Linux router with a DHCPv6 relay. It asks a leasequery server, of
// any vendor, for the prefixes that are delegated behind the router, and keeps a kernel route for each prefix (RFC 8987 4.3).
//
// Package table computes the routes, and package kernel talks to the kernel by netlink. This package connects the two. It sends queries (ask.go) and
// schedules them in rounds (follow.go). Between two rounds it subscribes to changes (follow.go), or polls for changes (poll.go). It takes the DHCP
// server's replies from package reply (exchanges.go), installs routes (install.go), and keeps the state file (state.go). It also checks that packets can
// reach the customers (check.go). It reports problems as findings (findings.go), in its own log and metrics and for `leasehold doctor`.
package router
