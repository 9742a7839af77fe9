// Package mtls is mutual TLS on the cluster's own ports: Raft, gRPC and HTTP. It says who is at the other end of a connection: a node, a
// feeder, an operator, a reader or support, by the role in the certificate. Which role may do what is decided in package access, and TLS with
// relays is package starttls.
//
//   - TLS 1.3 only, on the same ports as before: the first octet of a connection tells TLS from clear text.
//   - The role stands in a URI of the certificate's subject alternative name: leasehold://CLUSTER/ROLE/NAME. Identities of an authority
//     that an operator has already are mapped to roles by Grants.
//   - A node checks another's authority, cluster and role, but not its host name: a node whose address changes needs
//     no new certificate.
//   - A cluster changes from clear text to TLS while it runs: see Mode.
//   - Files are read again when they change. Then connections whose other end no longer passes the check are closed, one after the
//     other. Those of a revoked certificate are closed at once.
package mtls
