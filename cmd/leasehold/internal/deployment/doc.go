// Package deployment writes the configuration of programs that run beside a cluster's nodes, so that one address always leads to a node
// that is ready: keepalived for addresses on one network, bird for routes between networks, and the agent that tells both whether the node
// is ready.
//
// The files are complete and work without changes, and comments in them give the reason for each setting. The same cluster always gives the
// same files.
package deployment
