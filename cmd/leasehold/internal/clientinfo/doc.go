// Package clientinfo turns what the cluster has of a DHCP client into what people and scripts read: its identifiers, leases, relays and
// port. It does no I/O.
package clientinfo
