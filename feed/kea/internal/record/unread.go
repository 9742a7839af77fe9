package record

import (
	"bytes"
	"encoding/json"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/fsm/binding"
)

// Unread has the leases of records that cannot be used, each with its end by Kea's clock. The zero prefix stands for an unknown address, and
// the zero time for an unknown end. The zero Unread is empty.
type Unread map[netip.Prefix]time.Time

// Remove forgets the lease of an address, because r is a newer record of it.
func (u Unread) Remove(r *Row) {
	if len(u) > 0 {
		delete(u, r.Prefix.Masked())
	}
}

// AddLine adds what can be read of a line of the lease file.
func (u *Unread) AddLine(c *Columns, line []byte) {
	comma := byte(',')
	if c.other {
		comma = c.comma
	}
	fields := bytes.Split(line, []byte{comma})
	field := func(which column) []byte {
		if at := c.At[which]; at >= 0 && at < len(fields)-1 { // the last field may be cut off
			return bytes.Trim(fields[at], `"' `)
		}
		return nil
	}
	// A line is too wide if a text has commas, or if Kea has appended a line to half a line. Then the second line is the lease, and the start
	// of its address is unknown.
	address, extra := field(ColAddress), len(fields)-c.Count
	aligned := func() bool { // whether the columns before the texts have numbers
		return !slices.ContainsFunc([]column{colValid, colExpire, colSubnet, colPreferred, colType, colPrefixLen, colForward, colReverse}, func(n column) bool {
			_, ok := scan.ParseUint(field(n), maxExpire)
			return !ok && c.At[n] >= 0
		})
	}
	if extra > 0 && (!aligned() || extra >= c.At[colHostname]) {
		if address, fields = nil, fields[extra:]; !aligned() {
			fields = nil
		}
	}
	u.add(c.Family, address, field(colPrefixLen), endOf(field(colValid), field(colExpire), false))
}

// AddJSON adds what can be read of a lease in JSON.
func (u *Unread) AddJSON(family scan.Family, text []byte) {
	var members map[string]json.RawMessage
	_ = json.Unmarshal(text, &members) // without members the address is unknown
	end := endOf(members["valid-lft"], members["expire"], false)
	if end.IsZero() {
		end = endOf(members["valid-lft"], members["cltt"], true)
	}
	u.add(family, bytes.Trim(members["ip-address"], `"`), members["prefix-len"], end)
}

func (u *Unread) add(family scan.Family, address, length []byte, end time.Time) {
	var p netip.Prefix
	if a, ok := family.ParseAddr(address); ok {
		bits, ok := scan.ParseUint(length, uint64(a.BitLen()))
		if !ok || bits == 0 {
			bits = uint64(a.BitLen())
		}
		p = netip.PrefixFrom(a, int(bits)).Masked()
	}
	if *u == nil {
		*u = Unread{}
	}
	if before, had := (*u)[p]; !had || !before.IsZero() && (end.IsZero() || end.After(before)) {
		(*u)[p] = end
	}
}

// endOf returns when a lease ends, or zero if that is unknown or never. seconds (since 1970) is the expiry, or the last transaction if begin is true.
func endOf(valid, seconds []byte, begin bool) time.Time {
	lifetime, okLifetime := scan.ParseUint(valid, math.MaxUint32)
	at, ok := scan.ParseUint(seconds, maxExpire)
	switch {
	case !ok || !okLifetime || uint32(lifetime) == binding.Infinity || !begin && at < lifetime:
		return time.Time{}
	case begin:
		at += lifetime
	}
	return time.Unix(int64(at), 0)
}
