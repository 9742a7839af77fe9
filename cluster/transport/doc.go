// Package transport carries Raft messages (votes, log entries, snapshots) between the nodes of one cluster, over TCP. It wraps
// the network transport of hashicorp/raft, and manages the connections itself.
//
// It differs from the library's transport in these ways:
//
//   - Heartbeats go through Raft's main loop like all other messages. The library handles them on a separate fast path. With that
//     path, a former leader can put the new term on an old entry, so that two nodes keep different entries at one index
//     (hashicorp/raft#695, also open in v1.8.0).
//   - Raft learns of commits no faster than the state machine applies them. Otherwise its main loop would block on the state
//     machine, and answer no heartbeats meanwhile.
//   - A leader without new entries does not repeat its commit index every 10 ms to a follower that already has the index.
//   - Each connection must begin, within seconds, with a preamble that names the cluster and the id of the target server. So
//     neither random data nor a node of another cluster reaches Raft, whose reader has no deadline. A node that returns with an
//     empty disk has a new id at the old address, so it is not mistaken for the old node, whose log and votes it lacks.
//   - Read index requests and probes use the same port, on separate connections.
//   - The number of connections is limited. A connection detects within seconds that the other host is gone.
package transport
