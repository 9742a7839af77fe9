// Package membership finds the other nodes of a cluster by gossip (hashicorp/memberlist), and saves the list of these nodes in a
// file for the next start. It also detects nodes of other clusters in the gossip.
//
// The results are only hints. Gossip never adds or removes a voter: only the leader changes the replicated membership, and a node
// that gossip cannot reach stays a voter. The library memberlist never contacts a node again after declaring it dead. So this
// package keeps retrying the configured addresses and all known nodes; otherwise a network outage would separate the nodes forever.
//
// All gossip passes through a filter, the guard. The guard encrypts ("seals") and decrypts ("opens") messages with the cluster's
// keys; see Encryption. It also drops malformed messages, because some of them crash memberlist 0.6.
package membership
