// Package relays is the gRPC service Relays. It combines each node's records of its requestors (protocol/querylog) with the policy and
// with lease counts.
//
// It also detects the problems of each relay. A problem is a failure that was not followed by a success. Package diagnose reports these
// problems to the operator.
//
// Only this package decides which leases are behind a relay: see matchLeases. Lists and exports get them from Service.LeasesBehind.
package relays
