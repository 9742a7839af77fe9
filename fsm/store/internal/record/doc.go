// Package record has the octets of the store: an entry, which is a lease or its end, and a record, which holds the entries of one client on one
// link. Pages and snapshots have these octets as they are, so no encoding here may ever change.
//
// An Entry is decoded, and a Packed reads the same fields in place. A place is where a client stands in the order of all records: its link,
// and then the hash of its DUID.
package record
