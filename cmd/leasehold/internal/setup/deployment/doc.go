// Package deployment generates configuration files for the failover of a service address, so that traffic to this address always reaches a
// ready node. The files configure keepalived (for addresses on one network), bird (for routes between networks), and the helper that reports
// the node's readiness to keepalived and bird.
//
// The files are complete and work without changes, and comments in them give the reason for each setting. The output is deterministic.
package deployment
