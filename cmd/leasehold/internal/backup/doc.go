// Package backup maintains a folder of verified snapshots. It also writes a status record, which shows a node whether the backups on its
// machine succeed.
//
// A timer runs `leasehold snapshot backup`, which writes the record into the node's data directory. So the record survives a
// restart of the node, and does not exist if backups are not set up.
package backup
