// Package monitor gathers facts about the whole cluster on one node, even without a quorum. It keeps the findings that package
// diagnose derives from the facts, and publishes them through the gRPC service Monitor, the log and a metric. Ask is the client
// of that service.
package monitor
