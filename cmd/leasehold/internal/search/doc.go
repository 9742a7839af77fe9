// Package search finds clients by what people have at hand: the gRPC service Search and the command `leasehold find`.
//
// Read says what a text may mean, and Present turns a client of the answer into text that is safe to show. Both are pure functions. The
// service uses the store's indexes where it can, and otherwise reads all clients of one view, which takes no lock.
package search
