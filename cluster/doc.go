// Package cluster runs one node of a Leasehold cluster: a Raft server (hashicorp/raft) whose state machine holds the leases (bindings). It
// adds the parts that the Raft library does not provide: creating a cluster or finding the one to join, adding and removing members,
// proposals, up-to-date reads, the cluster's clock, readiness, handing over leadership, snapshots, restoring a backup, and recovering a
// cluster that has lost its quorum. A Node only joins its parts, which are the packages below internal.
//
// Open makes a Node, and Node.Run runs it. These rules always hold:
//
//   - A node keeps its id only as long as it keeps its Raft log. A node with an empty data directory gets a new id. A node that has an id
//     but has lost its log refuses to start.
//   - Only the leader changes the membership, and never because of gossip.
//   - If a proposal fails with ErrNotLeader or ErrBusy, it is certainly not in the log. If it fails with ErrUnknown, it may or may not be
//     in the log. This package does not retry proposals.
//   - For a read, the leader first records its commit index (the "read index"). Then a majority of the voters confirms that the leader's
//     term is still current.
//   - Any I/O error on the disk that holds the log stops the node.
//
// DESIGN.md gives the reasons.
package cluster
