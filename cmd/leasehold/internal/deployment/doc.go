// Package deployment generates configuration files that make one service address always lead to a ready node. They configure
// keepalived (for addresses on one network), bird (for routes between networks), and the helper that reports the node's readiness
// to both.
//
// The files are complete and work without changes, and comments in them give the reason for each setting. The same cluster always
// gives the same files.
package deployment
