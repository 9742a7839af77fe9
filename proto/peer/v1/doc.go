// Package peerv1 is the gRPC API between the nodes of one cluster. It is generated from peer.proto, which documents it.
package peerv1
