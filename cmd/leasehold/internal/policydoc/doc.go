// Package policydoc handles the cluster's policy as a document: it encodes, compares and merges policies, and turns one into the rules of
// package leasequery. The policy says which requestors may send queries, and which data they get. Package config validates it.
package policydoc
