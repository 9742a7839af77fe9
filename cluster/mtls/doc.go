// Package mtls provides mutual TLS on the cluster's ports: Raft, gRPC and HTTP. It identifies the peer of a connection by the
// role in its certificate: node, feeder, operator, reader or support. Package access decides what each role may do. Package
// starttls handles TLS with relays.
//
//   - Only TLS 1.3 is supported. TLS and clear text share a port; the first octet of a connection shows which one is used.
//   - The role is a URI in the certificate's subject alternative name: leasehold://CLUSTER/ROLE/NAME. Some certificates have no
//     such URI, for example those from the operator's existing authority. A Grant assigns a role to them.
//   - A node checks another node's authority, cluster and role, but not its host name. So a node needs no new certificate when
//     its address changes.
//   - A running cluster can switch from clear text to TLS; see Mode.
//   - The TLS files are reloaded when they change. If the new files make a peer's certificate invalid, the connections of that peer
//     are closed one at a time. Connections with a revoked certificate are closed immediately.
package mtls
