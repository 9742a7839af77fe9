// Package requestor4 asks servers by DHCPv4 leasequery: over UDP (RFC 4388, RFC 6148) and over TCP (RFC 6926). It has the messages and the
// exchange with one server. Package requestor chooses among several servers, as it does for DHCPv6, and has the errors.
package requestor4
