// Package revoke is the gRPC service that revokes certificates. The list of revoked certificates is in package revocation.
package revoke
