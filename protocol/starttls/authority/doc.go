// Package authority is a small certificate authority for deployments that do not have their own. It creates its own certificate, and issues
// certificates and keys for the nodes of a cluster and for requestors. The keys are ECDSA on P-256 (RFC 9325 4.5). The names of a
// certificate are stored as subject alternative names, because package starttls reads them from there. The package stores nothing and
// revokes nothing: the caller keeps the files.
package authority
