// Package table computes the routes that a relay needs for its delegated prefixes (RFC 8987 4.2) from the leases that leasequery
// reports, and compares them with the kernel's routes. It does no I/O, and reads no clock.
package table
