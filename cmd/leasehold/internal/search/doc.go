// Package search finds DHCP clients from a search text, such as an address or a client identifier. It implements the gRPC service
// Search and the command `leasehold find`.
//
// Read returns the possible interpretations of a search text. Present formats a client in the result as text that is safe to
// display. Both are pure functions. The service uses the store's indexes where it can. Otherwise it scans all clients of one
// view, which takes no lock.
package search
