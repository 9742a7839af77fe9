// Package archive keeps the history of leases in an SQLite file: the command `leasehold archive` that writes it, and the answers to the
// question who had an address. schema.sql describes the file.
//
// A proof says that the cluster had a source's leases at one time, not that it saw those that came and went before. So only the time between
// two proofs that are at most Exactness apart counts as recorded, and only if no agent began to read its server anew meanwhile.
package archive
