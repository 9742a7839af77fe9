package store

import (
	"bytes"
	"encoding/binary"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
)

// record holds the entries of a client on a link. A client with too many entries has several records. The encoding is:
//
//	0 entries   2   offset of the first entry
//	2 count     2   number of entries
//	4 duid      1   octets of the DUID
//	5 strings   1   number of octet strings
//	6 DUID
//	  strings       each 2 octets of length, then the octets: chains, names and options, each once
//	  entries       in order
//
// The encoding of given entries is unique: strings come in the order of their first use.
type record []byte

const (
	recordHead = 6
	maxRecord  = 1400 // octets from which on a record with several entries is split
)

// key is a position in the tree: place, then DUID, then the order of a record's first entry.
type key struct {
	place uint64
	duid  []byte
	order *order // nil is before every entry
}

func (r record) firstAt() int { return int(binary.LittleEndian.Uint16(r)) }
func (r record) entries() int { return int(binary.LittleEndian.Uint16(r[2:])) }
func (r record) duid() []byte { return r[recordHead : recordHead+int(r[4]) : recordHead+int(r[4])] }

// first is the octets of the client's record in the store from its first entry on.
func (r record) first() []byte { return r[r.firstAt():] }

// family is that of the client's record in the store, and of all on its link.
func (r record) family() binding.Family {
	if packed(r.first()).ipv4() {
		return binding.IPv4
	}
	return binding.IPv6
}

func (r record) isOf(duid []byte) bool { return string(r.duid()) == string(duid) }

// compare returns whether the record sorts before (negative), at (0) or after (positive) a key with the same place.
func (r record) compare(k *key) int {
	if c := bytes.Compare(r.duid(), k.duid); c != 0 {
		return c
	}
	if k.order == nil || r.entries() == 0 {
		return 0
	}
	o := packed(r.first()).order()
	return o.compare(k.order)
}

// text is the n-th octet string of the client's record in the store, such as a relay chain, from 1; nil for 0.
func (r record) text(n uint8) []byte {
	if n == 0 {
		return nil
	}
	b := r[recordHead+int(r[4]):]
	for ; n > 1; n-- {
		b = b[2+int(binary.LittleEndian.Uint16(b)):]
	}
	size := int(binary.LittleEndian.Uint16(b))
	return b[2 : 2+size : 2+size]
}

// all iterates over the entries of the client's record in the store, as they are encoded.
func (r record) all(yield func(packed) bool) {
	b := r.first()
	for range r.entries() {
		p := packed(b)
		n := p.size()
		if !yield(p[:n:n]) {
			return
		}
		b = b[n:]
	}
}

// bounds is the earliest due and the newest change of the entries in the client's record in the store.
func (r record) bounds(history binding.Time) (due binding.Time, newest uint64) {
	due = never
	p := packed(r.first())
	for range r.entries() { // without the iterator: this is done for every record of a page that is divided
		due, newest = min(due, p.due(history)), max(newest, p.mark())
		p = p[p.size():]
	}
	return due, newest
}

// unpack takes an entry of the client's record in the store apart.
func (r record) unpack(p packed) entry {
	return entry{
		kind: p.kind(), state: p.state(), bits: p.bits(), gen: p.gen(), octets: p.octets(), source: p.source(), iaid: p.iaid(),
		preferred: p.preferred(), valid: p.valid(), stamp: p.stamp(), lt: p.lt(), mark: p.mark(), own: p.own(), overdue: p.overdue(), until: p.until(),
		replaced: p.replaced(), kept: p.kept(), second: r.second(p), chain: r.text(p[2]), name: r.text(p[3]), options: r.text(p[4]),
	}
}

// appendEntries takes all entries of the client's record in the store apart and appends them to dst.
func (r record) appendEntries(dst []entry) []entry {
	for p := range r.all {
		dst = append(dst, r.unpack(p))
	}
	return dst
}

// take decodes the records of the client at c.path into out, moves to the next client, and reports whether an entry matches the query.
func (c *Cursor) take(out *binding.Client) (matched bool) {
	p := &c.path
	lh, r := p.place(), p.record()
	duid := r.duid()
	out.Link, out.DUID, out.Entries = placeLink(lh), duid, out.Entries[:0]
	for {
		if c.unpack(r, out) {
			matched = true
		}
		if p.i++; !p.settle() || p.place() != lh {
			break
		}
		if r = p.record(); !r.isOf(duid) {
			break
		}
	}
	return matched
}

// unpack appends the entries of one record to out, and reports whether one matches the query. Ended entries match only with Query.Ended.
func (c *Cursor) unpack(r record, out *binding.Client) (matched bool) {
	b := r.first()
	var chain []byte
	var last uint8
	for range r.entries() {
		p := packed(b)
		b = b[p.size():]
		if n := p[2]; n != last {
			chain, last = r.text(n), n
		}
		out.Entries = append(out.Entries, binding.Entry{})
		e := &out.Entries[len(out.Entries)-1]
		e.Kind, e.State, e.IAID, e.Preferred, e.Valid = p.kind(), p.state(), p.iaid(), p.preferred(), p.valid()
		if p.ipv4() {
			e.Prefix, e.Preferred = netip.PrefixFrom(netip.AddrFrom4([4]byte(p[entryHead:])), ipv4Bits), e.Valid
			if p.hasSecond() && c.st.pairs {
				e.OtherExpiry = r.otherExpiry(p)
			}
		} else {
			e.Prefix = netip.PrefixFrom(netip.AddrFrom16(p.octets()), int(p.bits()))
		}
		e.LastTransaction, e.Change, e.Changed, e.Source = p.lt(), p.mark(), markTime(p.mark()), p.source()
		e.Chain = chain
		if c.st.waiting != nil && e.State == binding.Active {
			e.GraceUntil, e.Extended = c.st.graceUntil(p, e), p.overdue() && !p.ipv4() && p.until() >= p.expiry()
		}
		if n := p[4]; n != 0 {
			e.Options = r.text(n)
		}
		if !matched && (c.query.Ended || e.State == binding.Active) {
			matched = c.matches(p, e)
		}
	}
	return matched
}

// matches reports whether an entry of a client's record in the store is one that the query asks for.
func (c *Cursor) matches(p packed, e *binding.Entry) bool {
	switch by := c.query.By; {
	case by == binding.ByAddress:
		return p.holds(&c.address)
	case c.byID4:
		return len(c.query.Value) > 0 && string(binding.ReadID4(c.duid, e.Options, by)) == string(c.query.Value)
	case by == binding.ByRelayID:
		return e.Chain.HasRelayID(c.query.Value)
	case by == binding.ByRemoteID:
		return e.Chain.HasRemoteID(c.query.Value)
	}
	return true
}

// encoder builds records. It is used again and again.
type encoder struct {
	buf   []byte
	body  []byte
	texts [][]byte
}

// maxTexts is how many octet strings a record can number.
const maxTexts = 255

// encode is the store's record of a client's entries, valid until the next call. ok is false if they need more octet strings than a record
// can number.
func (c *encoder) encode(duid []byte, entries []entry) (rec record, ok bool) {
	c.texts, c.body = c.texts[:0], c.body[:0]
	for i := range entries {
		e := &entries[i]
		chain, name, options := c.text(e.chain), c.text(e.name), c.text(e.options)
		secondName := uint8(0)
		if e.hasSecond() {
			secondName = c.text(e.second.name)
		}
		if len(c.texts) > maxTexts {
			return nil, false
		}
		c.body = appendEntry(c.body, e, chain, name, options, secondName)
	}
	b := append(c.buf[:0], 0, 0, 0, 0, byte(len(duid)), byte(len(c.texts)))
	b = append(b, duid...)
	for _, t := range c.texts {
		b = binary.LittleEndian.AppendUint16(b, uint16(len(t)))
		b = append(b, t...)
	}
	binary.LittleEndian.PutUint16(b, uint16(len(b)))
	binary.LittleEndian.PutUint16(b[2:], uint16(len(entries)))
	b = append(b, c.body...)
	c.buf = b
	return b, true
}

// text numbers an octet string, such as a relay chain, in the store's record that is being encoded.
func (c *encoder) text(t []byte) uint8 {
	if len(t) == 0 {
		return 0
	}
	for i := len(c.texts) - 1; i >= 0; i-- {
		if bytes.Equal(c.texts[i], t) {
			return uint8(i + 1)
		}
	}
	c.texts = append(c.texts, t)
	return uint8(len(c.texts))
}
