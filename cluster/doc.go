// Package cluster runs one node of a Leasehold cluster: a Raft server (hashicorp/raft) whose state machine holds the leases (bindings). It
// adds the parts that the Raft library does not provide: creating a cluster or finding the one to join, adding and removing members,
// proposals, up-to-date reads, the cluster's clock, readiness, handing over leadership, snapshots, restoring a backup, and recovering a
// cluster that has lost its quorum. Package internal/storage manages the data directory, and internal/raftlogger logs Raft's messages.
//
// Open makes a Node, and Node.Run runs it. These rules always hold:
//
//   - A node id never outlives its log. An empty data directory gets a new id; a directory that has an id but no log does not start.
//   - Only the leader changes the membership, and never because of gossip.
//   - After ErrNotLeader or ErrBusy a proposal is certainly not in the log. After ErrUnknown it may be. Nothing is retried here.
//   - A read first takes the commit index; then a majority of the voters confirms the leader's term.
//   - Any error of the disk with the log ends the node.
//
// DESIGN.md gives the reasons.
package cluster
