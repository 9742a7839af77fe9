// Package rpc provides the gRPC communication between processes: a node's gRPC server, the pool of connections to other nodes, the calls
// between nodes (proto/peer/v1), keepalive settings, and the mapping between Go errors and gRPC statuses.
//
// This package does not retry calls.
package rpc
