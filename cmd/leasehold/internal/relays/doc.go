// Package relays combines each node's records of its requestors (protocol/querylog) with the policy and with lease counts. It
// implements the gRPC service Relays and the command `leasehold relays`.
//
// It also detects a relay's problems: failures that no later success has resolved. Package diagnose turns them into findings.
package relays
