// Package datagram reads and sends many UDP datagrams with one system call (recvmmsg, sendmmsg), each with the local address that
// it came to or leaves from (RFC 3542 6). A socket is of IPv6 or of IPv4, and so are all of its addresses.
package datagram

import "net/netip"

const (
	// MaxOctets is the longest message in a UDP datagram, in octets (RFC 768: without its header).
	MaxOctets = 65527
	// Slots is how many datagrams one system call sends or receives at most.
	Slots = 64
)

// Endpoint is the address and port that a datagram came from or goes to.
type Endpoint struct {
	Addr  netip.Addr // without zone
	Port  uint16
	Scope uint32 // interface index of a link-local address, else 0
}

// Datagram is a datagram that was received.
type Datagram struct {
	Octets    []byte // valid until the next are read
	From      Endpoint
	Local     netip.Addr // the address that it was sent to, or the interface's for a broadcast of IPv4; :: where that is unknown
	Interface uint32     // index of the interface that it came by; 0 where that is unknown
	Truncated bool       // not all of it is there
}

// Outgoing is a datagram to send.
type Outgoing struct {
	Octets    []byte // at least one
	To        Endpoint
	Local     netip.Addr // the address that it leaves from; :: leaves it to the system
	Interface uint32     // index of the interface that it leaves by; 0 leaves it to the routes
}
