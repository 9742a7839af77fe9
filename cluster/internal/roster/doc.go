// Package roster changes who is in the cluster, and who leads it.
//
// A node creates a cluster or asks to join one (bootstrap.go), after it has found out which one is meant (discovery.go). The leader admits,
// promotes and removes members (join.go, remove.go), and hands over leadership (transfer.go).
package roster
