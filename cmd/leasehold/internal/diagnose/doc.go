// Package diagnose turns facts about a cluster into findings, without I/O. Its table of rules is the single source for the
// findings in `leasehold status`, `leasehold doctor`, the log, the metrics, the alert rules and docs/reference.
//
// Package monitor gathers the facts on a node. Package doctor adds the checks that must run on the local machine.
package diagnose
