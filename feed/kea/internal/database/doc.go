// Package database is the input that follows the log of Kea's SQL database, as if it were a lease file. Its role is input.Journal. It owns what
// the rows mean, and when the log may be trusted. The drivers below package sqllog talk to the servers, and package record parses the rows.
//
// A session is one unbroken read of the log. It begins with a snapshot, which is the resync. At any error or doubt the session ends, nothing is
// proven, and the next session begins with a new snapshot. No position is stored.
//
// # What it needs
//
// PostgreSQL with logical replication, or MariaDB or MySQL with a binary log of rows, and a user that may read the log and the lease table. The
// links come from the command API or the configuration file.
//
// # What it sees
//
// Every committed change of the lease table in the order of the commits, whichever Kea or program has made it.
//
// # What it misses
//
// The leases of unreadable rows, which it reports as an input.Gap. Changes that an administrator keeps out of the log, until the next resync. And
// leases that the database has lost before the agent could read them. If it has seen that failover or restore, it reports input.Begin.Lost.
//
// # What it proves
//
// After Input.CatchUp, every lease that was committed before the call has been sent. Kea commits a lease before it answers the client.
package database
