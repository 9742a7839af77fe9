package table

import (
	"bytes"
	"net/netip"
	"slices"
	"time"

	"github.com/gaissmai/bart"
)

// Config is what the operator says about the router.
type Config struct {
	Interfaces  []string          // name patterns (see Matches) for the interfaces that customers may be behind
	Further     []FurtherLink     // links behind further relays
	Upstream    int               // how many relays there may be between this router and the DHCP server
	IDsAreNames bool              // the relay's Interface-Id is the interface's name
	IDs         map[string]string // names of interfaces, by the octets of Interface-Ids that never change
	Unreachable []netip.Prefix    // pools that get an unreachable route
	Metric      uint32
	Grace       time.Duration // how long a lease stays after its end, while its link has no complete answer

	SubscriberAddresses bool // the global address of each session belongs to one subscriber
}

// FurtherLink is a link whose relay forwards to this router's relay.
type FurtherLink struct {
	Prefix    netip.Prefix
	Interface string // the interface that leads to the relay; empty allows any interface
}

// Lease is a delegated prefix or a leased address, and where its client is. The state file has it as JSON.
type Lease struct {
	Prefix netip.Prefix `json:"prefix"`
	DUID   []byte       `json:"duid"`
	Link   netip.Prefix `json:"link"`             // the link whose answer contains the lease
	Levels []Level      `json:"levels,omitempty"` // the levels of the client's relay data, the outermost first
	Until  time.Time    `json:"until"`

	// Without Levels, the client's address on the link is the next hop.
	Address      netip.Addr `json:"address,omitzero"`
	AddressUntil time.Time  `json:"address_until,omitzero"`

	// Lifetime is the seconds from the last transaction to the end, as first reported. Overdue is true if the server has moved the end since
	// then without a transaction: it cannot learn whether the client has renewed.
	Lifetime uint32 `json:"lifetime,omitempty"`
	Overdue  bool   `json:"overdue,omitempty"`

	// Transaction is when the client last spoke to its DHCP server, as a base time by the leasequery server's clock; 0 if that sends none.
	Transaction uint32 `json:"transaction,omitempty"`

	// Partial is true if this report comes from a partial answer. Any complete answer for the link overrules it.
	Partial bool `json:"partial,omitempty"`

	// IsAddress is true if Prefix is a leased address: see address.go.
	IsAddress bool `json:"is_address,omitempty"`

	// InSession is true if the link-address in the relay data is one that a session of this router has had.
	InSession bool `json:"in_session,omitempty"`
	// NeedsAddress is true if only the link-address in the relay data tells the client's interface from others on its link.
	NeedsAddress bool `json:"needs_address,omitempty"`
	// NeedsID is true if the link-address in the relay data has been on several interfaces at the same time.
	NeedsID bool `json:"needs_id,omitempty"`

	// Reply is the DHCP server's last reply for this lease. If it is set, its levels are used instead of Levels. It is nil if this router has seen no
	// reply, or if the reply adds no information.
	Reply *Reply `json:"reply,omitempty"`
	// Missed is true if the last transaction happened while this service was not running, so that the service could not see the DHCP server's reply.
	Missed bool `json:"missed,omitempty"`

	// Ended marks a note that the prefix had no lease on this router at the time Until. Older releases take it for a lease that has run out.
	Ended bool `json:"ended,omitempty"`

	transactionTime time.Time // the last transaction by this router's clock
	written         writing   // what is known about when the DHCP server wrote the relay data in Levels
	round           uint32    // the round in which the lease was last reported
	adopted         *Route    // the route that the kernel had at the start; set only until a server reports the lease
	unchecked       *Route    // the same, for a lease of the state file whose interface was not found at the start
}

// Level is what one relay wrote about a client's message (RFC 8415 9).
type Level struct {
	Link netip.Addr `json:"link"`
	Peer netip.Addr `json:"peer"`
	ID   []byte     `json:"interface_id,omitempty"`
}

func sameLevels(a, b []Level) bool {
	return slices.EqualFunc(a, b, func(a, b Level) bool { return a.Link == b.Link && a.Peer == b.Peer && bytes.Equal(a.ID, b.ID) })
}

// end returns the time at which the lease's route must be removed. That is Until, or earlier if the lease of the next hop's address ends first,
// because another customer may then get that address.
func (l *Lease) end() time.Time {
	if l.Address.IsValid() && l.AddressUntil.Before(l.Until) {
		return l.AddressUntil
	}
	return l.Until
}

// Table has the leases of a router's customers, its interfaces, and the routes that its kernel has. It is not safe for concurrent use.
type Table struct {
	config  Config
	fixed   map[string]bool // the names of the interfaces in Config.IDs
	further bart.Table[FurtherLink]
	servers []netip.Addr

	// The code for these fields is in interfaces.go.
	reported  map[int]*Interface
	byName    map[string]int
	virtual   sets[int, int] // the indexes of virtual routers' interfaces, by the index of their parent
	ports     map[int]*port
	byAddress sets[netip.Addr, int]   // the customer interfaces, by address
	onLink    sets[netip.Prefix, int] // the customer interfaces, by link
	onLengths []int                   // the prefix lengths in onLink, the longest first
	lostOn    sets[netip.Prefix, int] // the interfaces that have lost an address which the table still assigns to them (port.lost), by link
	byPeer    sets[netip.Addr, int]
	own       sets[netip.Addr, int]   // all interfaces, by address
	ownLinks  sets[netip.Prefix, int] // all interfaces, by link
	linkTree  bart.Lite               // the keys of ownLinks

	// The code for these fields is in session.go.
	sessionAddresses map[netip.Addr]bool // the global addresses of all current and former customer sessions
	sessionEnds      map[string]time.Time
	now              func() time.Time

	// The code for the field "parked" is in reply.go.
	parked  map[netip.Prefix]*Reply // the DHCP server's replies for which the table has no matching lease yet
	started time.Time               // when Restore was called; this process has read no reply before that time

	// The code for these fields is in links.go.
	links     map[netip.Prefix]*link
	lengths   []int // the prefix lengths in links, the longest first
	newLinks  []netip.Prefix
	hostLinks map[netip.Prefix]int // how many of sessionAddresses each /64 has
	joined    map[netip.Addr]bool  // those beyond mostHostLinks

	sharedAddresses map[netip.Addr]bool           // the addresses that have been on several customer interfaces at the same time
	idsAt           map[netip.Addr]map[string]int // the number of leases, by link-address and Interface-Id

	// The code for these fields is in leases.go.
	leases    map[netip.Prefix]*Lease
	leaseTree bart.Lite                     // the keys of leases
	byNextHop map[netip.Addr][]netip.Prefix // the prefixes of each Lease.Address
	previous  Lease                         // the last result of locateClient
	firstEnd  time.Time                     // no lease is due before this time; zero if no lease has an end
	expired   time.Time                     // the time of the last Expire; leases that ended before it are in their grace time
	version   uint64
	overdue   int // how many leases are overdue

	waitsForNews bool // the last Expire has kept a lease only because serversLackNews

	// The code for this field is in partial.go.
	ended map[netip.Prefix]*Lease // see Lease.Ended

	// The code for these fields is in round.go.
	round             uint32
	unreadableClients map[string]bool // DUIDs of clients that this round could not read; the key "" means an unknown client
	doubts            map[netip.Prefix]doubt

	// The code for these fields is in adopted.go.
	foundBy map[portKey]foundRoutes
	foundOn sets[int, netip.Prefix] // the prefixes in foundBy, by their present interface

	// The code for these fields is in plan.go.
	installed map[netip.Prefix]Route
	routesOn  sets[int, netip.Prefix] // the keys of installed, by interface
	surplus   []Route                 // routes that the next Plan removes, such as a second route of ours for a prefix
	dirty     map[netip.Prefix]struct{}
	moved     map[netip.Prefix]bool // prefixes whose customer has changed or moved since the last Plan
	problems  map[netip.Prefix]placement
	kept      int // how many prefixes in problems still have a route
	waiting   sets[dependency, netip.Prefix]
	refused   map[netip.Prefix]string
}

// New returns a table without leases and interfaces.
func New(c Config) *Table {
	t := &Table{
		config: c, fixed: map[string]bool{}, reported: map[int]*Interface{}, byName: map[string]int{}, virtual: sets[int, int]{}, ports: map[int]*port{},
		byAddress: sets[netip.Addr, int]{}, onLink: sets[netip.Prefix, int]{}, lostOn: sets[netip.Prefix, int]{}, byPeer: sets[netip.Addr, int]{},
		sessionAddresses: map[netip.Addr]bool{}, sessionEnds: map[string]time.Time{}, parked: map[netip.Prefix]*Reply{}, now: time.Now,
		own: sets[netip.Addr, int]{}, ownLinks: sets[netip.Prefix, int]{}, links: map[netip.Prefix]*link{}, leases: map[netip.Prefix]*Lease{},
		byNextHop: map[netip.Addr][]netip.Prefix{}, unreadableClients: map[string]bool{}, doubts: map[netip.Prefix]doubt{}, installed: map[netip.Prefix]Route{},
		routesOn: sets[int, netip.Prefix]{}, dirty: map[netip.Prefix]struct{}{}, moved: map[netip.Prefix]bool{}, problems: map[netip.Prefix]placement{},
		waiting: sets[dependency, netip.Prefix]{}, refused: map[netip.Prefix]string{}, ended: map[netip.Prefix]*Lease{},
		hostLinks: map[netip.Prefix]int{}, joined: map[netip.Addr]bool{}, sharedAddresses: map[netip.Addr]bool{}, idsAt: map[netip.Addr]map[string]int{},
	}
	for _, name := range c.IDs {
		t.fixed[name] = true
	}
	for _, f := range c.Further {
		t.addLink(f.Prefix).further = true
		t.further.Insert(f.Prefix.Masked(), f)
	}
	t.replanAll()
	return t
}

// AddServer notes the address of a leasequery server. No prefix that contains it gets a route.
func (t *Table) AddServer(a netip.Addr) {
	if a = a.WithZone(""); a.Is6() && !slices.Contains(t.servers, a) {
		t.servers = append(t.servers, a)
		t.replanAll()
	}
}
