// Package requestor4 is the client side of DHCPv4 leasequery, over UDP (RFC 4388, RFC 6148) and over TCP (RFC 6926). It builds the messages and
// runs the exchange with one server. The choice among several servers and the error values are in package requestor, which DHCPv6 also uses.
package requestor4
