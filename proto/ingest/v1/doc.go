// Package ingestv1 is the gRPC API through which a feeder, which runs beside a DHCP server, sends leases to any node of a cluster. Most of
// it is generated from ingest.proto, which documents it.
package ingestv1
