// Package archive keeps the history of leases in an SQLite file: the command `leasehold archive` that writes it, and the answers to the
// question who had an address. schema.sql describes the file.
//
// That nobody had an address is proven for a pool: each source that may give it out must be without a gap at that time. That a client had it
// is proven for a lease: a row holds as far as its source was seen, also across gaps, except in the times in which that lease was unseen.
package archive
