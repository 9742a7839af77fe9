// Package requestor4 is the client side of DHCPv4 leasequery, over UDP (RFC 4388, RFC 6148) and over TCP (RFC 6926). It builds
// the messages and runs the exchange with one server. Package requestor chooses among several servers, as it does for DHCPv6, and
// defines the errors.
package requestor4
