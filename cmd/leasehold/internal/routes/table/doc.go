// Package table turns the leases that leasequery reports into the routes that a relay needs for its delegated prefixes (RFC 8987 4.2), and
// compares them with those that the kernel has. It does no I/O, and reads no clock.
package table
