// Package authority is a small certificate authority for deployments that have none. It creates its own certificate, and issues
// certificates and keys for the nodes of a cluster and for requestors. The keys are ECDSA on P-256 (RFC 9325 4.5). Names are put in the
// subject alternative name, where package starttls reads them. The package stores nothing and revokes nothing: the caller keeps the files.
package authority
