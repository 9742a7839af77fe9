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
	"github.com/leasehold/leasehold/internal/prefetch"
)

// The snapshot of a store, all numbers little endian:
//
//	magic        8   "LHSTORE" and the version: 1; 2 from format level 6 on; 3 from level 10 on
//	index        8
//	clock        8
//	mark         8   of the newest change
//	history      8   milliseconds
//	since        8   history is complete from here on
//	sources      2   how many; then each, by number:
//	  name           2 octets of length, then the name
//	  generation 1
//	  flags      1   1 resyncing, 2 sweeping, 4 its resync states the links, 8 IPv4, 16 recalled (see trust)
//	  last       8   end of its last resync
//	  swept          how far its sweep has got: place 8, kind 1, address 16, length 1, mark 8, DUID behind 1 octet of length
//	  trust          of an IPv4 source: vouched 8, lost until 8, longest 4
//	links            4 octets of length, then the link table
//	statements       from version 2 on: 4 octets of length, then what resync_codec.go says
//	completeness     of version 3: 4 octets of length, then what complete_codec.go says
//	records          in order, each: size 2, place 8, then that many octets of record
//	end          2   size 0
//	records      8   how many
//
// Equal stores have equal snapshots: a large client is always split into records by the same rule, regardless of how the pages hold it.
const (
	snapshotMagic  = "LHSTORE\x01"
	judgingMagic   = "LHSTORE\x02"
	provingMagic   = "LHSTORE\x03"
	snapshotBuffer = 1 << 16

	flagResyncing = 1
	flagSweeping  = 2
	flagLinks     = 4
	flagIPv4      = 8
	flagRecalled  = 16
)

// snapshotWriter gathers what is written and counts it.
type snapshotWriter struct {
	w       io.Writer
	buf     []byte
	n       int64
	err     error
	records uint64
	encoder encoder
	chunk   []entry
}

// ErrStale is returned by WriteTo if the store has changed after the view was taken. This happens only with a view from Store.View, never
// with a view from Store.Snapshot.
var ErrStale = errors.New("view has no link table: take it by Snapshot")

// WriteTo writes a snapshot of the view, which Restore can read. A view from Store.Snapshot can be written at any time. A view from
// Store.View can be written only until the store changes; then the error wraps ErrStale.
func (v *View) WriteTo(w io.Writer) (int64, error) {
	table := v.linkTable()
	if table == nil {
		return 0, fmt.Errorf("write store snapshot: %w", ErrStale)
	}
	s := &snapshotWriter{w: w, buf: make([]byte, 0, 2*snapshotBuffer)}
	s.header(v.state, table)
	var p path
	if p.seek(v.clients.root, v.clients.height, &key{}) {
		for ok := p.settle(); ok && s.err == nil; {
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

func (s *snapshotWriter) header(st *state, table []byte) {
	magic := snapshotMagic
	if st.statements != nil {
		magic = judgingMagic
	}
	if st.proves {
		magic = provingMagic
	}
	b := append(s.buf, magic...)
	b = binary.LittleEndian.AppendUint64(b, st.index)
	b = binary.LittleEndian.AppendUint64(b, uint64(st.clock))
	b = binary.LittleEndian.AppendUint64(b, st.mark)
	b = binary.LittleEndian.AppendUint64(b, uint64(st.history))
	b = binary.LittleEndian.AppendUint64(b, uint64(st.historySince))
	b = binary.LittleEndian.AppendUint16(b, uint16(len(st.resyncs)))
	for i := range st.resyncs {
		b = appendSource(b, &st.resyncs[i])
	}
	b = binary.LittleEndian.AppendUint32(b, uint32(len(table)))
	b = append(b, table...)
	if st.statements != nil {
		b = append(binary.LittleEndian.AppendUint32(b, uint32(len(st.statements))), st.statements...)
	}
	if st.proves {
		completeness := st.appendCompleteness(nil)
		b = append(binary.LittleEndian.AppendUint32(b, uint32(len(completeness))), completeness...)
	}
	s.buf = b
	s.flush(snapshotBuffer)
}

func appendSource(b []byte, src *source) []byte {
	b = binary.LittleEndian.AppendUint16(b, uint16(len(src.name)))
	b = append(b, src.name...)
	b = append(b, src.gen, flagsOf(src.resyncing, src.sweeping, src.links, src.family == binding.IPv4, src.trust.recalled))
	b = binary.LittleEndian.AppendUint64(b, uint64(src.lastResync))
	b = appendPosition(b, &src.swept)
	if src.family == binding.IPv4 {
		b = binary.LittleEndian.AppendUint64(b, uint64(src.trust.vouched))
		b = binary.LittleEndian.AppendUint64(b, uint64(src.trust.lostUntil))
		b = binary.LittleEndian.AppendUint32(b, src.trust.longest)
	}
	return b
}

// client writes the records of the client that p is at and leads p behind it; false at the end.
func (s *snapshotWriter) client(p *path) bool {
	lh, r := p.place(), p.record()
	if p.i == 0 {
		prefetch.Octets(p.following())
	}
	more := p.next()
	if !more || p.place() != lh || !p.record().isOf(r.duid()) {
		s.record(lh, r)
		return more
	}
	duid := r.duid()
	s.chunk = s.chunk[:0]
	for {
		for e := range r.all {
			s.entry(lh, duid, r.unpack(e))
		}
		if !more || p.place() != lh || !p.record().isOf(duid) {
			break
		}
		r = p.record()
		more = p.next()
	}
	rec, _ := s.encoder.encode(duid, s.chunk)
	s.record(lh, rec)
	return more
}

// entry adds an entry to the client's record that is being gathered for the snapshot, or begins the next with it.
func (s *snapshotWriter) entry(lh uint64, duid []byte, e entry) {
	s.chunk = append(s.chunk, e)
	rec, ok := s.encoder.encode(duid, s.chunk)
	if n := len(s.chunk) - 1; n > 0 && (!ok || len(rec) > maxRecord) {
		rec, _ = s.encoder.encode(duid, s.chunk[:n])
		s.record(lh, rec)
		s.chunk[0] = s.chunk[n]
		s.chunk = s.chunk[:1]
	}
}

func (s *snapshotWriter) record(lh uint64, r record) {
	s.buf = binary.LittleEndian.AppendUint16(s.buf, uint16(len(r)))
	s.buf = binary.LittleEndian.AppendUint64(s.buf, lh)
	s.buf = append(s.buf, r...)
	s.records++
	s.flush(snapshotBuffer)
}

func appendPosition(b []byte, at *position) []byte {
	b = append(binary.LittleEndian.AppendUint64(b, at.place), uint8(at.order.kind))
	b = append(append(b, at.order.octets[:]...), at.order.bits)
	b = append(binary.LittleEndian.AppendUint64(b, at.order.mark), uint8(len(at.duid)))
	return append(b, at.duid...)
}

// readPosition decodes what appendPosition wrote, except for the DUID.
func readPosition(b []byte) (at position) {
	at.place = binary.LittleEndian.Uint64(b)
	at.order.kind = binding.Kind(b[8])
	copy(at.order.octets[:], b[9:25])
	at.order.bits = b[25]
	at.order.mark = binary.LittleEndian.Uint64(b[26:])
	return at
}

// Hash returns a hash of the active bindings with their links and owning sources, and of the link definitions. The hash does not depend on
// the order of reports, on the numeric ids of links and sources, or on ended bindings. Two states with the same hash give the same answers,
// possibly in another order. Hash reads every record.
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
	var p path
	if p.seek(v.clients.root, v.clients.height, &key{}) {
		for ok := p.settle(); ok; ok = p.next() {
			r := p.record()
			for e := range r.all {
				if e.state() == binding.Active {
					buf = v.appendHashed(buf[:0], placeLink(p.place()), r, e)
					add(buf)
				}
			}
		}
	}
	for id := range v.links.All() {
		if labels := v.links.Labels(id); len(labels) > 0 {
			buf = v.appendLink(append(buf[:0], 'L'), id)
			for _, l := range labels {
				buf = appendOctets(buf, []byte(l))
			}
			for _, a := range v.links.Relays(id) {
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
	return appendOctets(dst, v.links.Identity(id))
}

// appendHashed appends the parts of a binding that the hash over the state covers.
func (v *View) appendHashed(dst []byte, id binding.LinkID, r record, p packed) []byte {
	e := r.unpack(p)
	dst = v.appendLink(append(dst, 'B'), id)
	dst = appendOctets(dst, r.duid())
	dst = append(append(dst, uint8(e.kind), e.bits), e.octets[:]...)
	for _, n := range []uint32{e.iaid, e.preferred, e.valid, e.stamp} {
		dst = binary.LittleEndian.AppendUint32(dst, n)
	}
	dst = binary.LittleEndian.AppendUint64(dst, uint64(e.lt))
	for _, t := range [][]byte{[]byte(v.SourceName(e.source)), e.chain, e.name, e.options} {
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
