// Package replica runs one Raft server on a data directory. It knows who the node is, who the members are, and whether the node starts, runs or
// stops. It decides nothing about leases, reads or membership: the other parts of a node do, and they all stand on it.
package replica
