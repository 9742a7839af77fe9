// Package certfolder manages the folder with a cluster's certificates: the certificate authority, and the certificates that it
// has signed for nodes, feeders, operators and readers. The folder also holds the gossip key. `leasehold tls` and `leasehold
// init` create the files.
//
// Existing files are never overwritten, unless the user asks for a new certificate for the same holder. Only the files' owner can
// read the keys. Certificates expire in different weeks, so a forgotten renewal stops one node and not the whole cluster.
package certfolder
