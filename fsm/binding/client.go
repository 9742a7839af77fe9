package binding

import "net/netip"

// Entry is one active or ended binding of a client on a link, as read from a view. Its slices point into the view, and are valid until the
// cursor moves to the next client.
type Entry struct {
	Kind            Kind
	State           State // Active, or the reason why the binding ended
	Prefix          netip.Prefix
	IAID            uint32
	Preferred       uint32 // preferred lifetime in seconds, counted from LastTransaction
	Valid           uint32 // valid lifetime in seconds, counted from LastTransaction
	LastTransaction Time   // the client's last transaction; if a source reported the end of the binding, the time of the end
	Changed         Time   // cluster time of the last change of this entry (RFC 7653: time of change)
	Change          uint64 // number of the last change of this entry
	Source          uint16 // number of the source that owns the binding
	Chain           Chain
	Options         []byte // client options
}

// Client holds the bindings of one client on one link. Answers are made of such units (RFC 5460 5.2.1). A cursor fills and reuses it.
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
	ByMAC         By = 6 // IPv4 only (RFC 4388 6.3): Query.Value is from AppendDUID4
)

// Query selects clients. A client matches if one of its active entries matches.
//
// For IPv4, Value is the value of option 61 (ByClientID), or of a sub-option of option 82 (ByRelayID, ByRemoteID). If a client-id consists
// of a hardware address, the client with that hardware address is returned last, regardless of its link.
type Query struct {
	By    By
	Key   Key      // the address or prefix to look for, with ByAddress
	Value []byte   // the id to look for, with ByClientID, ByRelayID, ByRemoteID and ByMAC
	Links []LinkID // limits the query to these links, sorted; nil means all links, but none with ByLinkAddress
	Ended bool     // whether ended entries match too
	Only  bool     // with ByAddress: the cursor may omit a client's entries for other keys, of which there can be thousands

	Family Family // limits the query to this family. All entries of a client on a link have the same family
}

// Cursor iterates over the clients that a query selects. The order is the same on every node: by link, then by client.
type Cursor interface {
	// Next fills c with the next client and all its entries on one link. It returns false at the end. c is valid until the next call.
	Next(c *Client) bool
}

// View is the state at one log index. It never changes, and reading takes no lock. Only one goroutine at a time may call its methods. Call
// Release once; afterwards the view and its cursors must not be used.
type View interface {
	// Index returns the index of the newest applied log entry.
	Index() uint64
	// Clock returns the cluster time after the newest applied log entry.
	Clock() Time
	// SelectLinks appends to dst, sorted, the links that the link-address of a query selects. A link is selected if it lists the address as
	// a relay address, if its prefix is the longest match, or if it has a binding whose Chain.LinkAddress equals the address.
	SelectLinks(dst []LinkID, linkAddress netip.Addr) []LinkID
	// LinkHolding returns the link whose prefix is the longest match for the address.
	LinkHolding(a netip.Addr) (LinkID, bool)
	// Representative returns an address that stands for the link: the lowest address in its prefixes that is not inside a longer prefix of
	// another link.
	Representative(id LinkID) netip.Addr
	// LinkPrefixes returns the link's prefixes, sorted, or nil for an unknown link. The caller must not change them.
	LinkPrefixes(id LinkID) []netip.Prefix
	// FindAddress returns the key and the link of the active binding of exactly this address.
	FindAddress(a netip.Addr) (Key, LinkID, bool)
	// FindDelegated returns the key and the link of the longest active delegated prefix that contains the address.
	FindDelegated(a netip.Addr) (Key, LinkID, bool)
	// Select returns a cursor over the clients that match the query.
	Select(q Query) Cursor
	// Release lets the store free the memory that it keeps for this view.
	Release()
}
