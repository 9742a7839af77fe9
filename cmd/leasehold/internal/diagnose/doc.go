// Package diagnose detects problems in a cluster. It applies a table of rules to facts about the cluster, and does no I/O. Each result is
// called a finding. This one table defines the findings in `leasehold status`, `leasehold doctor`, the log, the metrics, the alert rules and
// docs/reference.
//
// Package node/monitor gathers the facts on a node. Package doctor adds the checks that must run on the local machine.
package diagnose
