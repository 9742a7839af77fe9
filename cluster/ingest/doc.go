// Package ingest receives the leases of DHCP servers from feeders, such as agents, over gRPC (proto/ingest/v1). It checks each batch, converts
// it to a log entry, proposes the entry, and acknowledges the batch. It also keeps the agents' reports, and warns when the leases of a source
// need an operator's attention.
//
// Batches are acknowledged in order. A batch is acknowledged only after a majority of the voters has stored the batch on disk and the state
// machine has applied it. A batch that is sent twice, even to different nodes, is applied once: the state machine detects duplicates by their
// sequence numbers. A slow log slows the feeder down; nothing is dropped, and the memory for batches in progress is limited.
package ingest
