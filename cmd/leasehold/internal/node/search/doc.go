// Package search finds DHCP clients from a search text, such as an address or a client identifier. It implements the gRPC service
// Search and the command `leasehold find`.
//
// The function Read returns the possible interpretations of a search text. The function Present formats a client that was found, as text that
// is safe to display. Both are pure functions. The service uses the store's indexes where it can. Otherwise it scans all clients of one view;
// the scan needs no lock.
package search
