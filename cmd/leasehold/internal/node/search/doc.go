// Package search is the gRPC service Search, which finds DHCP clients by a text such as an address or a client identifier. It uses the
// store's indexes where it can. Otherwise it scans all clients of one view, which needs no lock.
package search
