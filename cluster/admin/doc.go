// Package admin serves the operator's commands over gRPC (proto/admin/v1). The commands show the cluster's status and members; add and remove
// nodes; hand over leadership; list leases, links, sources and conflicts; make the cluster forget leases; and save snapshots.
//
// Only the leader carries out commands that change the cluster. Any other node forwards such a call to the leader, at most once. A command
// that fails returns its error to the operator, and is not retried. A list of leases comes from one view, so it shows one point in time.
package admin
