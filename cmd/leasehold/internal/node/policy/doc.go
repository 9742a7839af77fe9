// Package policy is the gRPC service Policy. It keeps a node's copy of the cluster's policy and its former versions, and reports what a
// change would do to the requestors in use. Package cluster replicates the policy as opaque data.
package policy
