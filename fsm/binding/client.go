package binding

import "net/netip"

// Entry is one active or ended binding of a client on a link, as read from a view. The slices of an Entry point into the view's memory, and
// are valid until the cursor moves to the next client.
type Entry struct {
	Kind            Kind
	State           State // Active, or the reason why the binding ended
	Prefix          netip.Prefix
	IAID            uint32
	Preferred       uint32 // preferred lifetime in seconds, counted from LastTransaction
	Valid           uint32 // valid lifetime in seconds, counted from LastTransaction
	LastTransaction Time   // time of the client's last transaction; or the time at which the binding ended, if a source reported that end
	Changed         Time   // cluster time of the last change of this entry (RFC 7653: time of change)
	Change          uint64 // sequence number of the last change of this entry (see History)
	Source          uint16 // number of the source that owns the binding
	Generation      uint8  // Source and Generation together identify the agent that has sent the binding
	IsUnshared      bool   // false if a second server is known to have the binding, or to have just deleted it
	Chain           Chain
	Options         []byte // client options

	// GraceUntil is set if the source's agents have not proved that the cluster has all renewals up to the end of the valid lifetime. After
	// that end the lease is overdue, until this time: see Lifetimes. Otherwise it is 0.
	GraceUntil Time
	// Extended is set if the lease is overdue or about to be, and subscribers were given a new lifetime for it: see Lifetimes.
	Extended bool
	// OtherExpiry is when an active IPv4 lease runs out at another server, if that has an older version which lasts longer; otherwise 0.
	OtherExpiry Time
	// Stamp is Binding.Stamp. Unlike LastTransaction, it stays the same when a source sends a lease again after a clock was set.
	Stamp uint32
}

// Client holds the bindings of one client on one link. A leasequery answer groups bindings in the same way (RFC 5460 5.2.1). A cursor
// reuses one Client value for all its results.
type Client struct {
	Link    LinkID
	DUID    []byte
	Entries []Entry // sorted by kind, address and prefix length; for one key, the active entry comes before the ended ones
}

// By is the type of a query: the property by which it selects clients.
type By uint8

// The types of query. Where RFC 5007 4.1.2.1 or RFC 5460 5.1 defines a query type, the constant has the same value.
const (
	ByEverything  By = 0 // selects every client; the RFCs have no such query type
	ByAddress     By = 1 // QUERY_BY_ADDRESS: Query.Key is the binding's key
	ByClientID    By = 2 // QUERY_BY_CLIENT_ID: Query.Value is the DUID
	ByRelayID     By = 3 // QUERY_BY_RELAY_ID: Query.Value is the relay's DUID
	ByLinkAddress By = 4 // QUERY_BY_LINK_ADDRESS: selects all clients on Query.Links
	ByRemoteID    By = 5 // QUERY_BY_REMOTE_ID: Query.Value is enterprise number and remote-id
	ByMAC         By = 6 // query by MAC address, IPv4 only (RFC 4388 6.3): Query.Value is the result of AppendDUID4
)

// Query selects clients. A client matches if one of its active entries matches.
//
// For IPv4, Value is the value of option 61 (ByClientID), or of a sub-option of option 82 (ByRelayID, ByRemoteID). An IPv4 client-id may
// consist of a hardware address. A query for such a client-id returns the client with that hardware address last, regardless of the
// client's link.
type Query struct {
	By    By
	Key   Key      // the address or prefix to look for, with ByAddress
	Value []byte   // the id to look for, with ByClientID, ByRelayID, ByRemoteID and ByMAC
	Links []LinkID // limits the query to these links; must be sorted. nil selects all links, except that with ByLinkAddress it selects none
	Ended bool     // whether ended entries match too
	Only  bool     // with ByAddress: allows the cursor to return only the entries for Key; a client can have thousands of other entries

	Family Family // limits the query to this family. All entries of a client on a link have the same family

	ChangedAfter uint64 // with ByLinkAddress: allows the cursor to skip a client if no Entry.Change of that client is above this number
}

// Cursor iterates over the clients that a query selects. The order is the same on every node: by link, then by client.
type Cursor interface {
	// Next stores the next client in *c, with all entries of that client on one link. It returns false if there are no more clients. *c is
	// valid until the next call.
	Next(c *Client) bool
}

// View is the state at one log index. It never changes, and reading takes no lock. Only one goroutine at a time may call its methods. Call
// Release once; afterwards the view and its cursors must not be used.
type View interface {
	// Index returns the index of the newest applied log entry.
	Index() uint64
	// Clock returns the cluster time after the newest applied log entry.
	Clock() Time
	// SelectLinks finds the links that the link-address of a query selects, and appends them to dst in sorted order. A link is selected in
	// three cases: the link lists the address as a relay address; the link's prefix is the longest match for the address; or the link has a
	// binding whose Chain.LinkAddress equals the address.
	SelectLinks(dst []LinkID, linkAddress netip.Addr) []LinkID
	// LinkHolding returns the link whose prefix is the longest match for the address.
	LinkHolding(a netip.Addr) (LinkID, bool)
	// Representative returns an address that identifies the link. This is the lowest address in the link's prefixes, not counting addresses
	// that are inside a longer prefix of another link.
	Representative(id LinkID) netip.Addr
	// LinkPrefixes returns the link's prefixes, sorted, or nil for an unknown link. The caller must not change them.
	LinkPrefixes(id LinkID) []netip.Prefix
	// SelectEnded finds the links that have an ended binding whose Chain.LinkAddress equals linkAddress, and appends these links to dst.
	SelectEnded(dst []LinkID, linkAddress netip.Addr) []LinkID
	// FetchAddresses prefetches the bindings of the addresses into the processor's caches, so that later lookups are faster.
	FetchAddresses(addresses []netip.Addr)
	// FindAddress returns the key and the link of the active binding of exactly this address.
	FindAddress(a netip.Addr) (Key, LinkID, bool)
	// FindDelegated returns the key and the link of the longest active delegated prefix that contains the address.
	FindDelegated(a netip.Addr) (Key, LinkID, bool)
	// Select returns a cursor over the clients that match the query.
	Select(q Query) Cursor
	// Reselect is like Select, but reuses the memory of the cursor "old", which may be nil. The caller must not use the old cursor afterwards.
	Reselect(old Cursor, q Query) Cursor

	// IsWatched reports whether every IPv6 source that should have an agent is being watched by an agent. If so, Unwatched returns "" for all links.
	IsWatched(now Time) bool
	// Unwatched returns the name of an IPv6 source that may have leases on the given links, but that no agent is watching. It returns "" if there is no
	// such source. A nil list means all links. For an empty list that is not nil, Unwatched considers only the sources that define no links.
	Unwatched(links []LinkID, now Time) string

	// Pinned returns how many octets of old state stay in memory only because of this view.
	Pinned() int64
	// Kept returns how many octets of old state stay in memory because of this view and all newer ones.
	Kept() int64
	// Release ends the use of this view, so that the store can free the view's memory.
	Release()
}
