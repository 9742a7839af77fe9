// Package revoke is the commands `leasehold tls revoke`, revoked and unrevoke, and the gRPC service with which a node answers them. The list
// itself is package revocation.
package revoke
