// Package fsm is the replicated state machine of a node. It encodes the entries of the Raft log (the Append functions), applies them to the
// binding store, and tracks the sources and their sessions. It also writes, reads and verifies snapshots: package store encodes the
// bindings, and package fsm wraps the encoded data in blocks with checksums.
//
// The state machine is deterministic: the same log gives the same state, byte for byte, on every node and after any restart. So Apply does
// not depend on the wall clock, random numbers, the node's configuration or the iteration order of maps. The leader writes the time into
// each entry. Settings that Apply needs are also stored as log entries. Every entry is validated before it is proposed. A node stops if it
// cannot read an entry, because skipping the entry would make the node differ from the other nodes.
//
// DESIGN.md explains the design of entries, sessions and snapshots.
package fsm
