package udp

import (
	"net"
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/protocol/querylog"
	"github.com/leasehold/leasehold/protocol/udp/datagram"
)

// Defaults of Config.
const (
	DefaultMaxHops = 32
	DefaultHold    = time.Second
	DefaultPort    = 547 // the UDP port of DHCPv6 relays and servers (RFC 8415 7.2)
)

// maxDatagram is the longest message, in octets.
const maxDatagram = datagram.MaxOctets

// maxHops is how many nested relay messages are unpacked at most.
const maxHops = 32

// Config holds the settings and limits of the UDP server.
type Config struct {
	// MaxHops is the maximum number of relays between the requestor and the server, from 1 to 32. A query with more hops is discarded
	// (RFC 5007 5). 0 means 32.
	MaxHops int
	// Hold is the maximum time that a query waits in the queue while this node cannot prove that it is up to date, or answers others. After
	// that time the query is dropped. 0 means 1 s. The minimum is 20 ms, because the proof can take that long.
	Hold time.Duration
	// Rate is how many queries per second one source address may send, and Burst is how many queries it may send at once. A Rate of 0 means no
	// limit. A Burst of 0 means 2 * Rate. A requestor's entry in the policy can override both values.
	Rate  float64
	Burst int
	// Answering is a channel that the caller closes as soon as the node can answer queries. Until then, queries get no answer. Nil means that
	// the server answers from the start.
	Answering <-chan struct{}
	// Leader reports whether this node is the cluster's leader. Only the leader answers queries sent to a multicast address. If Leader is nil,
	// the server never answers multicast queries.
	Leader func() bool
	// Source is the source address of answers to multicast queries. With the zero Addr or ::, the system chooses the address.
	Source netip.Addr
	// Raw is an optional raw socket from OpenRaw. If an answer needs a packet of more than 1,280 octets, the server fragments the packet and
	// sends the fragments through this socket. The server closes the socket when it stops. If Raw is nil, the kernel fragments answers, but
	// Linux fragments only packets that exceed the MTU of the local link. Raw must be nil if IPsec policies select traffic by the UDP protocol
	// or port, because such policies do not apply to a raw socket.
	Raw *net.IPConn
	// Queries is the log that records each requestor's queries and their outcomes. It may be nil.
	Queries *querylog.Log
	// RelayPort is the destination port of Relay-reply messages, unless the relay asks for another port (RFC 8357). 0 means 547. For DHCPv4,
	// RelayPort is the destination port of all answers, and 0 means 67.
	RelayPort uint16
}

func (c Config) withDefaults() Config {
	if c.MaxHops <= 0 || c.MaxHops > maxHops {
		c.MaxHops = DefaultMaxHops
	}
	if c.Hold == 0 {
		c.Hold = DefaultHold
	}
	c.Hold = max(c.Hold, slowView)
	if c.RelayPort == 0 {
		c.RelayPort = DefaultPort
	}
	if !c.Source.IsValid() {
		c.Source = netip.IPv6Unspecified()
	}
	return c
}
