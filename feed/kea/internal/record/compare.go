package record

import (
	"bytes"
	"slices"
	"strconv"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Clone returns a deep copy of the row.
func (r *Row) Clone() Row {
	c := *r
	c.DUID, c.Hostname, c.Subnet = bytes.Clone(r.DUID), bytes.Clone(r.Hostname), bytes.Clone(r.Subnet)
	c.ClientID, c.AgentInfo = bytes.Clone(r.ClientID), bytes.Clone(r.AgentInfo)
	c.Relays = slices.Clone(r.Relays)
	for i := range c.Relays {
		c.Relays[i].Options = bytes.Clone(r.Relays[i].Options)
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
	b = strconv.AppendBool(strconv.AppendBool(b, r.FQDNFwd), r.FQDNRev)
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

// NewestTransaction returns the newest transaction of the rows that are leases, in seconds since 1970; 0: there is none.
func NewestTransaction(rows []Row) (at int64) {
	for i := range rows {
		if rows[i].Leased() {
			at = max(at, rows[i].Transaction())
		}
	}
	return at
}

// Later returns the later of two times.
func Later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
