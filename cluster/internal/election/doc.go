// Package election decides when a node stands for election: not before its state is restored, and early if a majority has lost the leader.
//
// Raft's own timeout must be long, because heartbeats wait for disks. So voters probe their leader. Any election is safe in Raft: a mistake
// here costs time, never data. cluster/DESIGN.md, Early elections, has the rules.
package election
