// Package revocation implements the cluster's list of revoked certificates: its entries, its encoding as a replicated document, and the copy
// that each node keeps in a file. With this copy, a node can enforce the list at startup, before Raft has replayed its log. Packages mtls and
// starttls check each peer against the list. Package certificate handles the CRLs of other authorities.
package revocation
