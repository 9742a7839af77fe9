// Package fsm is the replicated state machine of a node. It encodes the entries of the Raft log (the Append functions), applies them to the
// binding store, and tracks the sources and their sessions. It also writes, reads and verifies snapshots: package store encodes the
// bindings, and this package wraps them in blocks with checksums.
//
// The same log gives the same state, byte for byte, on every node and after any restart. So Apply reads no wall clock, no random number,
// no configuration of the node and no map order. The leader stamps the time into each entry, and settings that Apply reads are entries
// themselves. Everything is checked before it is proposed. A node that cannot read an entry stops, because skipping it would make the
// node differ from the others.
//
// DESIGN.md says why entries, sessions and snapshots look as they do.
package fsm
