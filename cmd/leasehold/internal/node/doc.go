// Package node implements `leasehold server`: it builds a cluster node from a configuration, runs the node, reloads the configuration, and
// stops the node. The packages below it are the gRPC services that need more than package cluster may import.
package node
