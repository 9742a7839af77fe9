package table

import (
	"net/netip"
	"time"
)

// Config is what the operator says about the router.
type Config struct {
	Interfaces  []string          // patterns of path.Match: the interfaces that customers may be behind
	Further     []FurtherLink     // links behind further relays
	IDsAreNames bool              // the relay's Interface-Id is the interface's name
	IDs         map[string]string // names of interfaces, by the octets of Interface-Ids that never change
	Unreachable []netip.Prefix    // pools that get an unreachable route
	Metric      uint32
}

// FurtherLink is a link whose relay forwards to this router's relay.
type FurtherLink struct {
	Prefix    netip.Prefix
	Interface string // that the relay is behind; needed only if this router's relay writes no link-address
}

// Lease is a delegated prefix, and where its client is. The state file has it as JSON.
type Lease struct {
	Prefix netip.Prefix `json:"prefix"`
	DUID   []byte       `json:"duid"`
	Link   netip.Prefix `json:"link"`             // whose answer has it
	Levels []Level      `json:"levels,omitempty"` // of its relay data, the outermost first
	Until  time.Time    `json:"until"`

	// Without Levels, the client's address on the link is the next hop.
	Address      netip.Addr `json:"address,omitzero"`
	AddressUntil time.Time  `json:"address_until,omitzero"`

	// Lifetime is the seconds from the last transaction to the end, as first reported. Overdue is true if the server has moved the end since
	// then without a transaction: it cannot learn whether the client has renewed.
	Lifetime uint32 `json:"lifetime,omitempty"`
	Overdue  bool   `json:"overdue,omitempty"`

	round   uint32 // in which it was last reported
	adopted *Route // the kernel had this route at the start, and no server has reported its lease yet
}

// Level is what one relay wrote about a client's message (RFC 8415 9).
type Level struct {
	Link netip.Addr `json:"link"`
	Peer netip.Addr `json:"peer"`
	ID   []byte     `json:"interface_id,omitempty"`
}

// end is until when the lease gives a route. An address that has ended may be another customer's.
func (l *Lease) end() time.Time {
	if l.Address.IsValid() && l.AddressUntil.Before(l.Until) {
		return l.AddressUntil
	}
	return l.Until
}

// Table has the leases of a router's customers, its interfaces, and the routes that its kernel has. It is not safe for concurrent use.
type Table struct {
	config Config
	fixed  map[string]bool // the interfaces of Config.IDs

	// links.go
	interfaces []Interface
	wentDown   map[string]bool // interfaces that have had no address since then
	links      map[netip.Prefix]*link
	lengths    []int // of the links' prefixes, the longest first
	byAddress  map[netip.Addr][]*Interface
	byName     map[string]*Interface
	byIndex    map[int]*Interface
	onLink     map[netip.Prefix][]*Interface
	onLengths  []int // of the keys of onLink, the longest first

	// leases.go, round.go
	leases   map[netip.Prefix]*Lease
	through  map[netip.Addr][]netip.Prefix // the prefixes of each Lease.Address
	firstEnd time.Time                     // no lease ends earlier; zero: there is none
	round    uint32
	unread   map[string]bool // DUIDs of clients that this round could not read; "": any
	version  uint64
	overdue  int // leases

	// plan.go
	installed map[netip.Prefix]Route
	surplus   []Route // the kernel has another of our routes for their prefixes
	dirty     map[netip.Prefix]struct{}
	unplaced  map[netip.Prefix]string
	refused   map[netip.Prefix]string
}

// New returns a table without leases and interfaces.
func New(c Config) *Table {
	t := &Table{
		config: c, fixed: map[string]bool{}, links: map[netip.Prefix]*link{}, leases: map[netip.Prefix]*Lease{},
		through: map[netip.Addr][]netip.Prefix{}, unread: map[string]bool{}, installed: map[netip.Prefix]Route{},
		dirty: map[netip.Prefix]struct{}{}, unplaced: map[netip.Prefix]string{}, refused: map[netip.Prefix]string{},
	}
	for _, name := range c.IDs {
		t.fixed[name] = true
	}
	for _, f := range c.Further {
		t.addLink(f.Prefix).further = &f
	}
	return t
}
