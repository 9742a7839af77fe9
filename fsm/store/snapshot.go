package store

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/btree"
	"github.com/leasehold/leasehold/fsm/store/internal/copies"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
	"github.com/leasehold/leasehold/internal/prefetch"
)

// This is the format of a store's snapshot. Sizes are in octets, and all numbers are little endian.
//
//	magic        8   "LHSTORE" and the version: 1 below format level 6, 2 below level 10, 3 below level 15, and 4 from level 15 on
//	index        8
//	clock        8
//	mark         8   of the newest change
//	history      8   milliseconds
//	since        8   history is complete from here on
//	sources      2   how many; then each, by number:
//	  name           2 octets of length, then the name
//	  generation 1
//	  flags      1   1 resyncing, 2 sweeping, 4 unused, 8 IPv4, 16 recalled, 32 firm, 64 loss found (see source.trust)
//	  last       8   end of its last resync
//	  swept          how far its sweep has got: place 8, kind 1, address 16, length 1, mark 8, DUID behind 1 octet of length
//	  trust          of an IPv4 source: vouched 8, lost until 8, longest 4; with their flags: firm until 8, loss found 8
//	links            4 octets of length, then the link table
//	resyncs          from version 2 on: 4 octets of length, then what internal/source/codec_resync.go says
//	completeness     from version 3 on: 4 octets of length, then what internal/source/codec_complete.go says
//	servers          of version 4: 4 octets of length, then what internal/source/codec_server.go says
//	review      19   of version 4: how far the review of facts has got, as a key: concern 1, address 16, length 1, delegated 1
//	facts            of version 4, in order, each: size 2, key 19, due 8, then what internal/copies/codec.go says; at their end size 0
//	records          in order, each: size 2, place 8, then that many octets of record
//	end          2   size 0
//	records      8   how many
//
// Equal stores have equal snapshots. To ensure this, a large client is always split into records by the same rule, however the pages in memory divide it.
const (
	firstMagic     = "LHSTORE\x01" // an old version, which is read but never written
	sessionsMagic  = "LHSTORE\x02" // an old version, which is read but never written
	level14Magic   = "LHSTORE\x03"
	snapshotMagic  = "LHSTORE\x04"
	snapshotBuffer = 1 << 16
	factsLevel     = 15 // the first format level with snapshotMagic
)

// snapshotWriter gathers what is written and counts it.
type snapshotWriter struct {
	w       io.Writer
	buf     []byte
	n       int64
	err     error
	records uint64
	encoder record.Encoder
	chunk   []record.Entry
}

// ErrStale is returned by WriteTo if the store has changed after the view was taken. This happens only with a view from Store.View, never
// with a view from Store.Snapshot.
var ErrStale = errors.New("view has no link table: take it by Snapshot")

// WriteTo writes a snapshot of the view, which Restore can read. A view from Store.Snapshot can be written at any time. A view from
// Store.View can be written only until the store changes; then the error wraps ErrStale.
func (v *View) WriteTo(w io.Writer) (int64, error) {
	encodedLinks := v.linkTable()
	if encodedLinks == nil {
		return 0, fmt.Errorf("write store snapshot: %w", ErrStale)
	}
	s := &snapshotWriter{w: w, buf: make([]byte, 0, 2*snapshotBuffer)}
	if s.header(v.state, encodedLinks); v.sources.Level.Facts {
		s.facts(v.state)
	}
	var p btree.Path
	if p.Seek(v.table.Clients.Root, v.table.Clients.Height, &record.Key{}) {
		for ok := p.Settle(); ok && s.err == nil; {
			ok = s.client(&p)
		}
	}
	s.buf = binary.LittleEndian.AppendUint16(s.buf, 0)
	s.buf = binary.LittleEndian.AppendUint64(s.buf, s.records)
	s.flush(0)
	if s.err != nil {
		return s.n, fmt.Errorf("write store snapshot: %w", s.err)
	}
	return s.n, nil
}

// flush writes the buffer to the snapshot if it holds more than keep octets.
func (s *snapshotWriter) flush(keep int) {
	if len(s.buf) <= keep || s.err != nil {
		return
	}
	n, err := s.w.Write(s.buf)
	s.n += int64(n)
	s.err = err
	s.buf = s.buf[:0]
}

func (s *snapshotWriter) header(st *state, encodedLinks []byte) {
	magic := level14Magic
	if st.sources.Level.Facts {
		magic = snapshotMagic
	}
	b := append(s.buf, magic...)
	b = binary.LittleEndian.AppendUint64(b, st.sources.Index)
	b = binary.LittleEndian.AppendUint64(b, uint64(st.sources.Clock))
	b = binary.LittleEndian.AppendUint64(b, st.table.Change)
	b = binary.LittleEndian.AppendUint64(b, uint64(st.table.History))
	b = binary.LittleEndian.AppendUint64(b, uint64(st.table.HistorySince))
	b = st.sources.AppendSources(b)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(encodedLinks)))
	b = append(b, encodedLinks...)
	b = append(binary.LittleEndian.AppendUint32(b, uint32(len(st.encodedResyncs))), st.encodedResyncs...)
	completeness := st.sources.AppendCompleteness(nil, st.reselected, &st.patrol)
	b = append(binary.LittleEndian.AppendUint32(b, uint32(len(completeness))), completeness...)
	s.buf = b
	s.flush(snapshotBuffer)
}

func (s *snapshotWriter) facts(st *state) {
	servers := st.sources.AppendServers(nil)
	s.buf = st.review.Append(append(binary.LittleEndian.AppendUint32(s.buf, uint32(len(servers))), servers...))
	for concern := range copies.Concerns {
		st.table.EachFacts(concern, func(a record.Address, octets []byte, due binding.Time) bool {
			key := table.FactsKey{Concern: concern, Address: a}
			s.buf = key.Append(binary.LittleEndian.AppendUint16(s.buf, uint16(len(octets))))
			s.buf = append(binary.LittleEndian.AppendUint64(s.buf, uint64(due)), octets...)
			s.flush(snapshotBuffer)
			return s.err == nil
		})
	}
	s.buf = binary.LittleEndian.AppendUint16(s.buf, 0)
}

// client writes the records of the client at p, and moves p to the next client. It returns false at the end.
func (s *snapshotWriter) client(p *btree.Path) bool {
	place, r := p.Place(), p.Record()
	if p.Slot == 0 {
		prefetch.Octets(p.Following())
	}
	more := p.Next()
	if !more || p.Place() != place || !p.Record().IsOf(r.DUID()) {
		s.record(place, r)
		return more
	}
	duid := r.DUID()
	s.chunk = s.chunk[:0]
	for {
		for e := range r.All {
			s.entry(place, duid, r.Unpack(e))
		}
		if !more || p.Place() != place || !p.Record().IsOf(duid) {
			break
		}
		r = p.Record()
		more = p.Next()
	}
	rec, _ := s.encoder.Encode(duid, s.chunk)
	s.record(place, rec)
	return more
}

// entry adds an entry to the current record. If that gets too large, it writes the record and begins a new one.
func (s *snapshotWriter) entry(place uint64, duid []byte, e record.Entry) {
	s.chunk = append(s.chunk, e)
	rec, ok := s.encoder.Encode(duid, s.chunk)
	if n := len(s.chunk) - 1; n > 0 && (!ok || len(rec) > record.MaxRecord) {
		rec, _ = s.encoder.Encode(duid, s.chunk[:n])
		s.record(place, rec)
		s.chunk[0] = s.chunk[n]
		s.chunk = s.chunk[:1]
	}
}

func (s *snapshotWriter) record(place uint64, r record.Record) {
	s.buf = binary.LittleEndian.AppendUint16(s.buf, uint16(len(r)))
	s.buf = binary.LittleEndian.AppendUint64(s.buf, place)
	s.buf = append(s.buf, r...)
	s.records++
	s.flush(snapshotBuffer)
}

// Hash returns a hash of the active bindings with their links and owning sources, and of the link definitions. The hash does not depend on
// the order of reports, on the numeric ids of links and sources, or on ended bindings. It leaves out claims, contests and the state of
// agents, on which negative answers depend. Hash reads every record.
func (v *View) Hash() [32]byte {
	var sum [4]uint64
	var buf []byte
	h := sha256.New()
	add := func(b []byte) {
		h.Reset()
		h.Write(b)
		var d [32]byte
		h.Sum(d[:0])
		var carry uint64
		for i := range sum {
			sum[i], carry = bits.Add64(sum[i], binary.LittleEndian.Uint64(d[8*i:]), carry)
		}
	}
	var p btree.Path
	if p.Seek(v.table.Clients.Root, v.table.Clients.Height, &record.Key{}) {
		for ok := p.Settle(); ok; ok = p.Next() {
			r := p.Record()
			for e := range r.All {
				if e.State() == binding.Active {
					buf = v.appendHashed(buf[:0], record.LinkOf(p.Place()), r, e)
					add(buf)
				}
			}
		}
	}
	for id := range v.sources.Links.All() {
		if labels := v.sources.Links.Labels(id); len(labels) > 0 {
			buf = v.appendLink(append(buf[:0], 'L'), id)
			for _, l := range labels {
				buf = appendOctets(buf, []byte(l))
			}
			for _, a := range v.sources.Links.Relays(id) {
				buf = appendOctets(buf, a.AsSlice())
			}
			add(buf)
		}
	}
	var out [32]byte
	for i, w := range sum {
		binary.LittleEndian.PutUint64(out[8*i:], w)
	}
	return out
}

func (v *View) appendLink(dst []byte, id binding.LinkID) []byte {
	return appendOctets(dst, v.sources.Links.Identity(id))
}

// appendHashed appends the parts of a binding that the hash over the state covers.
func (v *View) appendHashed(dst []byte, id binding.LinkID, r record.Record, p record.Packed) []byte {
	e := r.Unpack(p)
	dst = v.appendLink(append(dst, 'B'), id)
	dst = appendOctets(dst, r.DUID())
	dst = append(append(dst, uint8(e.Kind), e.Bits), e.Octets[:]...)
	for _, n := range []uint32{e.IAID, e.Preferred, e.Valid, e.Stamp} {
		dst = binary.LittleEndian.AppendUint32(dst, n)
	}
	dst = binary.LittleEndian.AppendUint64(dst, uint64(e.LastTransaction))
	for _, t := range [][]byte{[]byte(v.SourceName(e.Source)), e.Chain, e.LinkName, e.Options} {
		dst = appendOctets(dst, t)
	}
	return dst
}

// appendOctets appends the length of b, then b, so that different states never give the hash the same octets.
func appendOctets(dst, b []byte) []byte {
	dst = slices.Grow(dst, 4+len(b))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(b)))
	return append(dst, b...)
}
