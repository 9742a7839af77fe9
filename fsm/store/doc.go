// Package store holds the bindings in memory: every client on every link with its leased addresses and delegated prefixes, and the indexes
// that leasequery needs. The store keeps ended bindings as long as active leasequery may ask for them. It also expires leases and records
// conflicts between sources. For each lease, it tracks the agent and the resync that sent the lease last (released names call a
// resync a statement). The store can be written to a snapshot, and restored from a snapshot.
//
// One goroutine, the writer, applies changes in the order of the log. The store is deterministic: the same log gives the same bytes on
// every node. No result depends on the wall clock, random numbers or the iteration order of maps. Readers take a View, which never changes
// and needs no lock. A write copies a page only if a view still uses that page. The package imports neither raft nor wire formats.
//
// This package has the lock, views, cursors and snapshots. The rest is below internal/, and imports go one way:
//
//	store ─► rules ─► table ─► btree ─► record
//	           └────► source ─────────► record
//
// The queries are those of RFC 5007 3.3 and 4.3, RFC 5460 5.2 and RFC 7653 8. They find clients by address, DUID, relay-id, remote-id or
// link, always in the same order, or find the changes since a given time. DESIGN.md shows the page layout and the rejected alternatives.
package store
