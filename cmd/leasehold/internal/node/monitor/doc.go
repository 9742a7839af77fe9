// Package monitor gathers facts about the whole cluster, even without a quorum. Package diagnose detects problems ("findings") in these
// facts. Package monitor stores the findings, and publishes them through the gRPC service Monitor, the log and a metric.
package monitor
