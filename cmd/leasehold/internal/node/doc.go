// Package node implements `leasehold server`: it builds a cluster node from a configuration, runs the node, reloads the configuration, and
// stops the node.
package node
