// Package dev implements `leasehold dev` and `leasehold demo`. Both run a cluster on this machine. The demo also feeds it leases,
// queries it, kills a node, and queries it again.
package dev
