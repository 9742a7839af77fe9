// Package archive keeps the history of leases in an SQLite file: the command `leasehold archive` that writes it, and the answers to the
// question who had an address. schema.sql describes the file.
//
// A proof says that the cluster had all leases of a source at one time. It says nothing about leases that began and ended before that time.
// So a time counts as recorded only if it lies between two proofs that are at most Exactness apart, and no agent began to read its server
// anew between them.
package archive
