// Package revocation is the cluster's own list of revoked certificates: its entries, its encoding as a replicated document, and the copy
// that each node keeps in a file, so that the list is in force before Raft has replayed anything. Packages mtls and starttls ask it about
// each peer. CRLs of other authorities are in package certificate.
package revocation
