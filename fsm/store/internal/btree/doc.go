// Package btree has the two kinds of tree of the store. A Tree keeps records in pages, sorted by place. An Index keeps pairs, which lead from
// the hash of a search key to a place.
//
// One goroutine writes. Readers pin an epoch and take no lock; a write copies a node only if a reader can still see it. ../../DESIGN.md has the
// layout, and what was rejected.
package btree
