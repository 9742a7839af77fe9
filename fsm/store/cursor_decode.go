package store

import (
	"math"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// take decodes the records of the client at c.path into out, moves to the next client, and reports whether an entry matches the query.
func (c *Cursor) take(out *binding.Client) (matched bool) {
	p := &c.path
	place, r := p.Place(), p.Record()
	duid := r.DUID()
	out.Link, out.DUID, out.Entries = record.LinkOf(place), duid, out.Entries[:0]
	for {
		if c.unpack(r, out) {
			matched = true
		}
		p.Slot++
		if !p.Settle() || p.Place() != place {
			break
		}
		r = p.Record()
		if !r.IsOf(duid) {
			break
		}
	}
	return matched
}

// takeOnly is like take, for a query with Only. Of a client with many records, it reads only those that can hold the address.
func (c *Cursor) takeOnly(out *binding.Client) (matched bool) {
	p, root, height := &c.path, c.st.table.Clients.Root, c.st.table.Clients.Height
	place, duid := p.Place(), p.Record().DUID()
	out.Link, out.DUID, out.Entries = record.LinkOf(place), duid, out.Entries[:0]
	prefix := c.address.Prefix()
	first, last := c.address.Kinds()
	for kind := first; kind <= last; kind++ {
		from := record.Order{Kind: kind, Octets: c.address.Octets, Bits: c.address.Bits}
		to := from
		to.Change = math.MaxUint64
		p.Locate(root, height, place, duid, &from)
		for ok := p.Settle(); ok && p.IsAt(p.Slot, place, duid); ok = p.Next() {
			r, before := p.Record(), len(out.Entries)
			if o := record.Packed(r.First()).Order(); o.Compare(&to) > 0 {
				break
			}
			matched = c.unpack(r, out) || matched
			kept := slices.DeleteFunc(out.Entries[before:], func(e binding.Entry) bool { return e.Kind != kind || e.Prefix != prefix })
			out.Entries = out.Entries[:before+len(kept)]
		}
	}
	p.Seek(root, height, &record.Key{Place: place, DUID: duid, Order: &record.BehindAll})
	return matched
}

// unpack appends the entries of one record to out, and reports whether one matches the query. Ended entries match only with Query.Ended.
func (c *Cursor) unpack(r record.Record, out *binding.Client) (matched bool) {
	b := r.First()
	var chain []byte
	var last uint8
	for range r.Entries() {
		p := record.Packed(b)
		b = b[p.Size():]
		if n := p[2]; n != last {
			chain, last = r.Text(n), n
		}
		out.Entries = append(out.Entries, binding.Entry{})
		e := &out.Entries[len(out.Entries)-1]
		e.Kind, e.State, e.IAID, e.Preferred, e.Valid = p.Kind(), p.State(), p.IAID(), p.Preferred(), p.Valid()
		if p.IPv4() {
			e.Prefix, e.Preferred = netip.PrefixFrom(netip.AddrFrom4([4]byte(p[record.EntryHead:])), record.IPv4Bits), e.Valid
			if p.HasOtherClaims() {
				c.readClaims(r, p, e)
			}
		} else {
			e.Prefix = netip.PrefixFrom(netip.AddrFrom16(p.Octets()), int(p.Bits()))
		}
		e.LastTransaction, e.Change, e.Changed, e.Source = p.LastTransaction(), p.Change(), record.ChangeTime(p.Change()), p.Source()
		e.Chain, e.Stamp = chain, p.Stamp()
		e.Generation, e.IsUnshared = p.Generation(), !p.HasOtherClaims() && !p.Replaced()
		if c.st.sources.HasGrace() && e.State == binding.Active {
			e.GraceUntil, e.Extended = c.st.sources.GraceUntil(p, e), p.Reprieved() && !p.IPv4() && p.Until() >= p.Expiry()
		}
		if n := p[4]; n != 0 {
			e.Options = r.Text(n)
		}
		if !matched && (c.query.Ended || e.State == binding.Active) {
			matched = c.matches(p, e)
		}
	}
	return matched
}

// readClaims sets what the claims of other servers mean for the IPv4 entry e. A tick stores the claimed lifetime only after the lease has run
// out, and answers must not lack the lease until then.
func (c *Cursor) readClaims(r record.Record, p record.Packed, e *binding.Entry) {
	sources := &c.st.sources
	e.OtherExpiry = r.OtherExpiry(p)
	if e.OtherExpiry != 0 && e.State == binding.Active && p.Expiry() < sources.Clock+record.AgeSlack {
		stored := r.Unpack(p)
		e.Valid = sources.At(stored.Source).ClaimedLifetime(&stored, sources.Clock)
		e.Preferred = e.Valid
	}
}

// matches reports whether the query asks for this entry.
func (c *Cursor) matches(p record.Packed, e *binding.Entry) bool {
	switch by := c.query.By; {
	case by == binding.ByAddress:
		return p.Holds(&c.address)
	case c.byID4:
		return len(c.query.Value) > 0 && string(binding.ReadID4(c.duid, e.Options, by)) == string(c.query.Value)
	case by == binding.ByRelayID:
		return e.Chain.HasRelayID(c.query.Value)
	case by == binding.ByRemoteID:
		return e.Chain.HasRemoteID(c.query.Value)
	}
	return true
}
