// Package leaseevent keeps the newest events of a node's store in memory: a lease begins, moves, is renewed or ends, or a source is proved
// complete. Events follow from the Raft log alone, so they have the same positions on all nodes. They are not part of the replicated state.
package leaseevent
