// Package clustertest runs clusters of real nodes in one process, for tests. The nodes use Raft over loopback TCP, real gossip,
// and real directories for logs and snapshots. Only the gRPC calls between nodes are replaced by direct function calls, unless
// the test sets Options.Peers. A test can drop or delay messages, by direction and kind.
package clustertest
