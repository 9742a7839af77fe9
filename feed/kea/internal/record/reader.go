package record

import (
	"bytes"
	"context"
	"net/netip"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/fsm/binding"
)

// LeaseReader reads Kea's leases from one input: the lease file, or lease6-get-page. It passes its chunks, in order, to the Server, which
// combines the inputs.
type LeaseReader interface {
	// Read passes resyncs to out, and the changes between them if the input has any. It returns when ctx ends, or at a permanent error. It
	// retries after a temporary error, which Problems reports meanwhile. It begins with a resync; a signal on ring requests another one soon. out
	// blocks while the cluster is slow, and returns an error only when ctx ends.
	Read(ctx context.Context, ring <-chan struct{}, out func(context.Context, Chunk) error) error
	// Problems returns the current problems of the reader. It is safe for concurrent use.
	Problems() problem.List
}

// Chunk is one message of a LeaseReader. Only one of its parts is set, except that the begin of a resync may include links.
type Chunk struct {
	Begin *ResyncStart // a resync begins
	Rows  []Row        // leases, also ended ones; they own their octets
	// Events is true if Rows are changes in Kea's order (new lines of the lease file). It is false if Rows are a snapshot (the contents of a
	// lease file, or a page).
	Events bool
	Asked  time.Time // Rows are at least as new as this time
	Gone   bool      // rows are leases that Kea had and no longer has: only the addresses, and the last transactions
	End    bool      // the resync ends: Kea has no leases beyond those in it
	Oldest int64     // with the End of a lease file: see feed.DataSince
	// Receipt, which has capacity 1, is sent a channel that is closed when the cluster has acknowledged all earlier chunks.
	Receipt chan<- (<-chan struct{})
	// Rewritten, with Doubt, means that the lease file was overwritten: the next events may be older than the earlier ones.
	Rewritten bool
	Doubt     string // why a resync from the command API is needed, for the log: for example, an unreadable line
	Unread    Unread // with Doubt: the leases of the unreadable lines
	// Listed is when a list of Kea began of which all pages were sent. It comes with End.
	Listed time.Time
}

// ResyncStart is what is known when a resync begins.
type ResyncStart struct {
	Links    []binding.Link            // of Kea's configuration
	Linked   bool                      // whether Links has all links
	Reserved map[netip.Prefix][]string // see keaconfig.Reservations
	Memory   uint64                    // see feed.Statement
	// Since, with a new Memory, is when Kea may have started without its leases. Later leases do not prove that Kea still has the earlier ones.
	Since   time.Time
	Loaded  time.Time // when Kea had surely loaded its leases; zero: not known
	Partial bool      // one of the lease files is gone: missing leases have not ended, and no End follows
	// SQL means that Kea's leases are in an SQL database, which may lose the newest ones while Kea keeps running, or that Kea has lost some in
	// this way. So a lease that Kea does not find may be lost, and need not have ended.
	SQL  bool
	Lost bool // see feed.Statement
	// Overwritten means that the lease file has a running IPv4 lease, and after it an older lease of the same address. Kea has only the older.
	Overwritten bool

	Setup    Setup
	Loads    uint64 // control.Health.Loads from before the links were read; 0: Kea does not report it
	Informed bool   // Kea gets the leases of its HA partner, if it has one
}

// Setup is what Kea's configuration says about the other servers that may give leases of its pools, and about its lease times.
type Setup struct {
	Known     bool // the configuration could be read
	Partner   bool // Kea's HA hook has a partner that serves clients too
	NoUpdates bool // Kea's HA hook sends no lease updates

	Name     feed.ServerName
	Database uint64 // see feed.Proof; 0: the leases are in no SQL database

	Unstored string // see feed.Condition

	LongestLease uint32 // see feed.Statement
}

// Clone returns a deep copy of the row.
func (r *Row) Clone() Row {
	c := *r
	c.DUID, c.Hostname, c.Subnet = bytes.Clone(r.DUID), bytes.Clone(r.Hostname), bytes.Clone(r.Subnet)
	c.ClientID, c.AgentInfo = bytes.Clone(r.ClientID), bytes.Clone(r.AgentInfo)
	if len(r.Relays) > 0 {
		c.Relays = make([]Relay, len(r.Relays))
		for i := range r.Relays {
			c.Relays[i] = r.Relays[i]
			c.Relays[i].Options = bytes.Clone(r.Relays[i].Options)
		}
	}
	return c
}

// NewestFirst sorts delegated prefixes of the same network by their last transactions, the newest first. They are adjacent in a list that is
// sorted by address. The cluster is to get the newest one, and no other before it.
func NewestFirst(rows []Row) {
	for i := range rows {
		for ; i > 0 && rows[i].Kind == binding.PD && rows[i].Prefix.Masked() == rows[i-1].Prefix.Masked() && rows[i].Transaction() > rows[i-1].Transaction(); i-- {
			rows[i], rows[i-1] = rows[i-1], rows[i]
		}
	}
}

// ContentEnded is the result of ContentOf for every row that is not a valid lease.
const ContentEnded = 1

// ContentOf returns a hash that is equal for rows with the same content.
func ContentOf(r *Row) uint64 {
	if !r.Leased() {
		return ContentEnded
	}
	b := make([]byte, 0, 256)
	b = append(b, r.DUID...)
	b = append(b, 0, byte(r.Kind), byte(r.Prefix.Bits()))
	for _, n := range [...]uint32{r.IAID, r.Valid, r.Preferred, uint32(len(r.DUID)), uint32(len(r.Relays))} {
		b = append(b, byte(n>>24), byte(n>>16), byte(n>>8), byte(n))
	}
	b = append(append(append(b, r.Subnet...), 0), r.Hostname...)
	for _, flag := range [...]bool{r.FQDNFwd, r.FQDNRev} {
		if flag {
			b = append(b, 1)
		} else {
			b = append(b, 0)
		}
	}
	for i := range r.Relays {
		level := &r.Relays[i]
		link, peer := level.Link.As16(), level.Peer.As16()
		b = append(append(append(b, level.Hop), link[:]...), peer[:]...)
		b = append(b, byte(len(level.Options)>>8), byte(len(level.Options)))
		b = append(b, level.Options...)
	}
	b = append(append(append(b, byte(len(r.ClientID))), r.ClientID...), r.AgentInfo...)
	return xxhash.Sum64(b) | 2 // never that of an end
}
