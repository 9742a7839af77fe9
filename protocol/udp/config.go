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
	DefaultPort    = 547 // of DHCPv6 relays and servers (RFC 8415 7.2)
)

// maxDatagram is the longest message, in octets.
const maxDatagram = datagram.MaxOctets

// maxHops is how many nested relay messages are unpacked at most.
const maxHops = 32

// Config says how queries over UDP are answered.
type Config struct {
	// MaxHops is how many relays a relayed query may have come through, 1 to 32; others are discarded (RFC 5007 5). 0 is 32.
	MaxHops int
	// Hold is how long a query waits while this node cannot prove that it is up to date; after that it gets no answer. 0 means 1 s. Less than
	// 20 ms means 20 ms, because the proof can take this long.
	Hold time.Duration
	// Rate is how many queries a second one source address may send, and Burst how many it may send at once. A Rate of 0 means no limit, a
	// Burst of 0 the queries of two seconds. A requestor's own stanza overrides both.
	Rate  float64
	Burst int
	// Answering is closed when the server can answer for the first time. Queries that come earlier get no answer. Nil means that it can answer
	// from the start.
	Answering <-chan struct{}
	// Leader reports whether this node is the leader: only the leader answers queries to a multicast address. Nil means that no node does.
	Leader func() bool
	// Source is the address from which answers to multicast queries leave; the zero Addr and :: leave the choice to the system.
	Source netip.Addr
	// Raw is a raw socket from OpenRaw. The server sends answers through it that need packets of more than 1,280 octets, in fragments, and
	// closes it. With nil the system fragments, which on Linux only happens above the MTU of its own link. IPsec policies for UDP or its port
	// do not apply to a raw socket: where there are some, Raw must be nil.
	Raw *net.IPConn
	// Queries remembers what each requestor asked and got. With nil nothing is remembered.
	Queries *querylog.Log
	// RelayPort is the port that Relay-reply messages go to unless the relay asks for another (RFC 8357). 0 is 547. For DHCPv4 it
	// is that of all answers, and 0 is 67.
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
