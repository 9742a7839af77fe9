// Package backup maintains a folder of verified snapshots, and a status record from which a node learns whether its machine's
// backups succeed.
//
// A timer runs `leasehold snapshot backup`, which writes the record into the node's data directory. So the record survives a
// restart of the node, and does not exist if backups are not set up.
package backup
