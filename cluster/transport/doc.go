// Package transport carries Raft messages (votes, log entries, snapshots) between the nodes of one cluster, over TCP. It wraps
// the network transport of hashicorp/raft, and manages the connections itself.
//
// It differs from the library's transport in these ways:
//
//   - Heartbeats go through Raft's main loop like all other messages. The library handles heartbeats on a separate fast path. With
//     that path, a former leader can store one of its old entries with the new term. Two nodes then keep different entries at the
//     same index (hashicorp/raft#695, also open in v1.8.0).
//   - Raft learns of commits no faster than the state machine applies them. Otherwise Raft's main loop would block on the state
//     machine, and answer no heartbeats meanwhile.
//   - A node refuses a pre-vote for a term that it has already begun, so that votes do not split on slow disks.
//   - A leader without new entries does not repeat its commit index every 10 ms to a follower that already has the index.
//   - Each connection must begin, within seconds, with a preamble that names the cluster and the id of the target server. So
//     neither random data nor a node of another cluster reaches Raft, which reads without a timeout. A node that returns with an
//     empty disk has the old address, but a new id. So it is not mistaken for the old node. This matters because it lacks the old
//     node's log and votes.
//   - Read index requests and probes use the same port, on separate connections.
//   - The number of connections is limited. A connection detects within seconds that the other host is gone.
package transport
