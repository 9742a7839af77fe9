// Package revoke implements the commands `leasehold tls revoke`, `tls revoked` and `tls unrevoke`, and the gRPC service that they
// call. The list of revoked certificates is in package revocation.
package revoke
