// Package dev implements `leasehold dev` and `leasehold demo`. Both run a cluster on this machine. The demo also sends leases to the cluster,
// sends queries, kills a node, and repeats the queries.
package dev
