// Package table computes the routes that a relay needs for its delegated prefixes (RFC 8987 4.2). Its input is the leases that leasequery
// reports. It also compares the computed routes with the kernel's routes. It does no I/O, and reads no clock.
package table
