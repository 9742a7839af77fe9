// Package routes is the command `leasehold routes`, which runs on a Linux router with a DHCPv6 relay. It asks any leasequery server for the
// prefixes that are delegated behind the router, and keeps a route for each in the kernel (RFC 8987 4.3).
//
// Package table decides what the routes are, and package kernel speaks netlink. This package has what joins them: asking (ask.go), deciding
// when to ask and subscribing in between (follow.go), installing (install.go), and the state file (state.go).
package routes
