package record

import (
	"bytes"
	"encoding/binary"

	"github.com/leasehold/leasehold/fsm/binding"
)

// Record holds the entries of a client on a link. A client with too many entries has several records. The encoding is:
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
type Record []byte

const (
	RecordHead = 6    // octets before the DUID
	MaxRecord  = 1400 // octets from which on a record with several entries is split
)

// FirstAt returns the offset of the first entry.
func (r Record) FirstAt() int { return int(binary.LittleEndian.Uint16(r)) }

// Entries returns the number of entries.
func (r Record) Entries() int { return int(binary.LittleEndian.Uint16(r[2:])) }

// DUID returns the client's DUID, which points into the record.
func (r Record) DUID() []byte { return r[RecordHead : RecordHead+int(r[4]) : RecordHead+int(r[4])] }

// First is the octets of the record from its first entry on.
func (r Record) First() []byte { return r[r.FirstAt():] }

// Family returns the family of the record's entries. All records of a link have the same one.
func (r Record) Family() binding.Family {
	if Packed(r.First()).IPv4() {
		return binding.IPv4
	}
	return binding.IPv6
}

// IsOf reports whether the record belongs to the client with this DUID.
func (r Record) IsOf(duid []byte) bool { return string(r.DUID()) == string(duid) }

// Text is the n-th octet string of the record, such as a relay chain, from 1; nil for 0.
func (r Record) Text(n uint8) []byte {
	if n == 0 {
		return nil
	}
	b := r[RecordHead+int(r[4]):]
	for ; n > 1; n-- {
		b = b[2+int(binary.LittleEndian.Uint16(b)):]
	}
	size := int(binary.LittleEndian.Uint16(b))
	return b[2 : 2+size : 2+size]
}

// All iterates over the entries of the record, as they are encoded.
func (r Record) All(yield func(Packed) bool) {
	b := r.First()
	for range r.Entries() {
		p := Packed(b)
		n := p.Size()
		if !yield(p[:n:n]) {
			return
		}
		b = b[n:]
	}
}

// Bounds returns the earliest due time and the newest change of the record's entries.
func (r Record) Bounds(history binding.Time) (due binding.Time, newest uint64) {
	due = Never
	p := Packed(r.First())
	for range r.Entries() { // without the iterator: this is done for every record of a page that is divided
		due, newest = min(due, p.Due(history)), max(newest, p.Change())
		p = p[p.Size():]
	}
	return due, newest
}

// Unpack decodes an entry of the record.
func (r Record) Unpack(p Packed) Entry {
	return Entry{
		Kind: p.Kind(), State: p.State(), Bits: p.Bits(), Generation: p.Generation(), Octets: p.Octets(), Source: p.Source(), IAID: p.IAID(),
		Preferred: p.Preferred(), Valid: p.Valid(), Stamp: p.Stamp(), LastTransaction: p.LastTransaction(), Change: p.Change(), Inferred: p.inferred(), Reprieved: p.Reprieved(), Until: p.Until(),
		Replaced: p.Replaced(), KeptForRelays: p.keptForRelays(), OtherClaims: r.OtherClaims(p), Chain: r.Text(p[2]), LinkName: r.Text(p[3]), Options: r.Text(p[4]),
	}
}

// AppendEntries decodes all entries of the record, and appends them to dst.
func (r Record) AppendEntries(dst []Entry) []Entry {
	for p := range r.All {
		dst = append(dst, r.Unpack(p))
	}
	return dst
}

// Encoder builds records, and reuses its buffers.
type Encoder struct {
	buf   []byte
	body  []byte
	texts [][]byte
}

// maxTexts is the maximum number of octet strings in a record, because an entry refers to each by a one-octet number.
const maxTexts = 255

// Encode returns a record with a client's entries, valid until the next call. ok is false if they need more than maxTexts octet strings.
func (c *Encoder) Encode(duid []byte, entries []Entry) (rec Record, ok bool) {
	c.texts, c.body = c.texts[:0], c.body[:0]
	for i := range entries {
		e := &entries[i]
		chain, name, options := c.text(e.Chain), c.text(e.LinkName), c.text(e.Options)
		secondName := uint8(0)
		if e.HasOtherClaims() {
			secondName = c.text(e.OtherClaims.LinkName)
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

// text returns the number of an octet string in the new record, and adds the string if it is new.
func (c *Encoder) text(t []byte) uint8 {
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

// FindActive returns the offset of the active entry for the address, or -1.
func (r Record) FindActive(a *Address) int {
	b := r.First()
	off := len(r) - len(b)
	for range r.Entries() {
		p := Packed(r[off:])
		if p.State() == binding.Active && p.Holds(a) {
			return off
		}
		off += p.Size()
	}
	return -1
}

// HasChange reports whether an entry of the record has this change number.
func (r Record) HasChange(change uint64) bool {
	for e := range r.All {
		if e.Change() == change {
			return true
		}
	}
	return false
}

// Chain returns the relay chain of an entry in the record; nil if it has none.
func (r Record) Chain(p Packed) []byte { return r.Text(p[2]) }
