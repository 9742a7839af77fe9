// Package transport carries the messages of Raft (votes, log entries, snapshots) between the nodes of one cluster, over TCP. It is the
// network transport of hashicorp/raft on connections of our own.
//
// It differs from the original in these ways:
//
//   - Heartbeats wait in line with the other messages of Raft's main loop. The original handles them on a second, faster path. There a
//     former leader can put the new term on an old entry, so that two nodes keep different entries at one index (hashicorp/raft#695, also
//     open in v1.8.0).
//   - Raft hears of commits no faster than the state machine applies them. Otherwise its main loop would wait for the state machine, and
//     answer no heartbeat meanwhile.
//   - A leader without new entries does not repeat its commit index every 10 ms to a follower that has it.
//   - Each connection begins with a preamble that names the cluster and the id of the server that it is meant for, and that must come
//     within seconds. So neither random data nor a node of another cluster reaches Raft, whose own reader has no deadline. A node that
//     comes back with an empty disk has a new id at the old address; so nobody takes it for the old node, whose log and votes it does not
//     have.
//   - Questions for read indexes, and probes, come to the same port, on connections of their own.
//   - The number of connections is limited. A connection notices within seconds that the other host is gone.
package transport
