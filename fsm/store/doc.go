// Package store holds the bindings in memory: every client on every link with its leased addresses and delegated prefixes, and the indexes
// that leasequery needs. It keeps ended bindings as long as active leasequery may ask for them. It also expires leases, records conflicts
// between sources, and tracks which agent last sent each lease in which resync (the code calls a resync a statement). It writes its state
// to a snapshot, and restores it from one.
//
// One goroutine, the writer, applies changes in the order of the log. The same log gives the same store on every node, byte for byte: no
// result depends on the wall clock, a random number or map order. Readers take a View, which never changes and needs no lock. A write
// copies only the pages that a view still uses. The package imports neither raft nor wire formats.
//
// A record holds the bindings of one client on one link. Records are stored in pages, which are the leaves of a tree. An index is a tree of
// pairs: the hash of a search key, and the place (link and DUID hash) of a client that has this key.
//
// The queries are those of RFC 5007 3.3 and 4.3, RFC 5460 5.2 and RFC 7653 8. They find clients by address, DUID, relay-id, remote-id or
// link, always in the same order, or find the changes since a given time. DESIGN.md shows the page layout and the rejected alternatives.
package store
