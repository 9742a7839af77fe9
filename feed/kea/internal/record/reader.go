package record

import (
	"bytes"
	"context"
	"net/netip"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/fsm/binding"
)

// LeaseReader is one way to read what Kea has, as often as it is asked to: the lease file, or lease6-get-page. Whatever it says goes, in
// its order, to one place: the server that joins the ways.
type LeaseReader interface {
	// read gives full statements and, if this way can, what changed between them, until ctx ends or something is wrong that time does
	// not heal. A failure that may pass is tried again, and is the trouble of the way meanwhile. It begins with a full statement;
	// a receive on ring asks for another soon. out waits while the cluster is slow; its error is the end of ctx.
	Read(ctx context.Context, ring <-chan struct{}, out func(context.Context, Chunk) error) error
	// Problems returns the current problems of the reader. It is safe for concurrent use.
	Problems() problem.List
}

// Chunk is a piece of what a way says. Only one of its parts is there, except that the begin of a statement may bring links.
type Chunk struct {
	Begin *ResyncStart // a full statement begins
	Rows  []Row        // leases, also ended ones; they own their octets
	// events tells what rows are: true, what happened, in Kea's order (lines of the lease file); false, how leases were when they were
	// looked at (the survey of a lease file, a page).
	Events bool
	Asked  time.Time // rows are not older than this: Kea had written, or was asked, later
	Gone   bool      // rows are leases that Kea had and no longer has: only the addresses, and the last transactions
	End    bool      // the full statement ends: what it did not have Kea does not have
	Oldest int64     // with the End of a lease file: see feed.DataSince
	// receipt is given what is closed when the cluster has acknowledged everything that was said before. Its capacity is 1.
	Receipt chan<- (<-chan struct{})
	// Rewritten tells, with a doubt, that somebody has written the lease file anew: what follows as events may be older than what was told.
	Rewritten bool
	Doubt     string // why only a full statement from Kea's memory can tell what is so, for people: a line that nobody can read
}

// ResyncStart is what is known when a full statement begins.
type ResyncStart struct {
	Links    []binding.Link            // of Kea's configuration
	Linked   bool                      // whether links is known
	Reserved map[netip.Prefix][]string // see keaconfig.Reservations
	Memory   uint64                    // see feed.Statement
	// since is when Kea may have begun without its leases, if memory is new: what came later is no proof that it still has what was before.
	Since   time.Time
	Loaded  time.Time // when Kea had surely loaded its leases; zero: not known
	Partial bool      // Kea does not have everything itself now (its HA partner has more): what is missing is not gone, and no end follows
	SQL     bool      // Kea's leases are in an SQL database, which may lose the newest while Kea runs on, or Kea has lost some in this way. So a lease that Kea does not find may be lost, and need not have ended
	Behind  bool      // what Kea has is older than what its HA partner has stated: rows of a partial statement that are no events are not stated
}

// Clone is a row of Kea that owns its octets.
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

// NewestFirst puts delegated prefixes of one network, which a list in the order of addresses has side by side, in the order of their last
// transactions, the newest first: it is the one that the cluster is to have, and gets no other before it.
func NewestFirst(rows []Row) {
	for i := range rows {
		for ; i > 0 && rows[i].Kind == binding.PD && rows[i].Prefix.Masked() == rows[i-1].Prefix.Masked() && rows[i].Transaction() > rows[i-1].Transaction(); i-- {
			rows[i], rows[i-1] = rows[i-1], rows[i]
		}
	}
}

// ContentEnded is the content of what is not a lease in force, whatever ended it.
const ContentEnded = 1

// ContentOf is a hash, the same for rows of Kea that say the same.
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
