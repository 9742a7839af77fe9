// Package backup keeps a folder of verified snapshots, and the record by which a node knows how its machine's backups are doing.
//
// A timer runs `leasehold snapshot backup`, which writes the record into the node's data directory. So the node knows it after a restart,
// and has none where backups are not set up.
package backup
