// Package peerv1 is the gRPC API between the nodes of one cluster. The package is generated from peer.proto; see that file for the
// documentation.
package peerv1
