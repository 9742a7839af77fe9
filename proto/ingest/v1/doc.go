// Package ingestv1 is the gRPC API for sending leases to any node of a cluster. Its clients are feeders, which run beside a DHCP server.
// Most of the package is generated from ingest.proto; see that file for the documentation.
package ingestv1
