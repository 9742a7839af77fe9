// Package monitor gathers the facts about the whole cluster on one node, without a quorum, and keeps what package diagnose finds in them:
// for the gRPC service Monitor, the log and the gauge. Ask is its client.
package monitor
