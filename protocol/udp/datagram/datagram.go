// Package datagram receives and sends many UDP datagrams with one system call (recvmmsg, sendmmsg). Each datagram carries its local
// address: the destination of a received datagram, or the source of a sent one (RFC 3542 6). A socket is either IPv6 or IPv4, and all of
// its addresses have that family.
package datagram

import "net/netip"

const (
	// MaxOctets is the maximum payload of a UDP datagram, in octets (RFC 768).
	MaxOctets = 65527
	// Slots is how many datagrams one system call sends or receives at most.
	Slots = 64
)

// Endpoint is the address and port that a datagram came from or goes to.
type Endpoint struct {
	Addr  netip.Addr // the IP address, without a zone
	Port  uint16
	Scope uint32 // the interface index if Addr is link-local, otherwise 0
}

// Datagram is a datagram that was received.
type Datagram struct {
	Octets    []byte // the payload; valid until the next call of Reader.Read
	From      Endpoint
	Local     netip.Addr // the destination address; for an IPv4 broadcast, the address of the interface; :: if unknown
	Interface uint32     // index of the receiving interface; 0 if unknown
	Truncated bool       // whether the payload was cut off because it did not fit into the buffer
}

// Outgoing is a datagram to send.
type Outgoing struct {
	Octets    []byte // the payload; must not be empty
	To        Endpoint
	Local     netip.Addr // the source address; with :: the system chooses it
	Interface uint32     // index of the outgoing interface; with 0 the routing table chooses it
}
