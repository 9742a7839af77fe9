// Package leasetest has shared helpers for the tests of sources: a DHCPv6 client that sends through simulated relays, a feed.Sink that stores
// leases as a cluster would, and simple readers of the servers' lease files.
package leasetest
