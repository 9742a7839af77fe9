// Package revoke implements the commands `leasehold tls revoke`, `tls revoked` and `tls unrevoke`.
package revoke
