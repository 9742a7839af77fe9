// Package relays joins what each node remembers of its requestors (protocol/querylog) with the policy and with counts of the leases. It
// has the gRPC service Relays, and the command `leasehold relays`.
//
// It finds a relay's problems: failures that nothing has made good since. Package diagnose says what they mean.
package relays
