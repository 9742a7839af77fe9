// Package policy is the cluster's policy: who may ask, and what they see. It has the stored form of a policy, how a node joins it with
// its own file, the gRPC service that changes it, and the commands `leasehold policy`, `relays add` and `relays remove`.
//
// Package config checks a policy; package cluster replicates it without reading it; package leasequery applies it to queries.
package policy
