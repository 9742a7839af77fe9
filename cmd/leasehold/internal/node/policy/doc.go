// Package policy manages the cluster's policy: which requestors may send queries, and which data they get. It contains the policy's storage
// format, the code that merges the policy with a node's configuration file, the gRPC service that changes the policy, and the commands
// `leasehold policy`, `relays add` and `relays remove`.
//
// Package config validates a policy, package cluster replicates it as opaque data, and package leasequery applies it to queries.
package policy
