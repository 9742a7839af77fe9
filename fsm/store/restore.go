package store

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"runtime"
	"slices"
	"sync"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/link"
	"github.com/leasehold/leasehold/internal/hugepages"
)

// ErrSnapshot is wrapped by every error about a snapshot that is malformed, inconsistent, or of an unknown version.
var ErrSnapshot = errors.New("invalid store snapshot")

// maxSourceName bounds the name of a source in a snapshot.
const maxSourceName = 4096

// restorer reads a snapshot and builds a store. One goroutine reads, others make pages from what it has read: see part.
type restorer struct {
	s       *Store
	r       *bufio.Reader
	err     error
	buf     []byte
	builder treeBuilder
	pairs   [4][]bucketed // for the indexes of addresses, DUIDs, relay-ids and remote-ids, by part
	last    record        // a copy of the last record
	lastAt  uint64        // its place
	records uint64
	used    chan []byte // buffers of finished parts, for reuse
}

// Restore builds a new store from a snapshot that View.WriteTo wrote. It validates the structure of all data. It does not verify checksums:
// package fsm does that. Errors about the content wrap ErrSnapshot.
func Restore(r io.Reader) (*Store, error) { return restore(r, hasher{}) }

func restore(r io.Reader, h hasher) (*Store, error) {
	x := &restorer{s: newStore(h), r: bufio.NewReaderSize(r, 1<<16)}
	x.builder.t = x.s.clients
	x.s.epochs.huge = hugepages.New()
	defer func() {
		x.s.epochs.huge.End()
		x.s.epochs.huge = nil
	}()
	if err := x.header(); err != nil {
		return nil, fmt.Errorf("restore store header: %w", err)
	}
	if err := x.parts(); err != nil {
		return nil, fmt.Errorf("restore record %d of the store: %w", x.records, err)
	}
	x.finish()
	return x.s, nil
}

// next reads n octets of the snapshot; they are valid until the next call. n is never more than 64 KiB.
func (x *restorer) next(n int) []byte {
	x.buf = slices.Grow(x.buf[:0], n)[:n]
	if x.err == nil {
		_, x.err = io.ReadFull(x.r, x.buf)
		if errors.Is(x.err, io.EOF) || errors.Is(x.err, io.ErrUnexpectedEOF) {
			x.err = fmt.Errorf("%w: cut short: %w", ErrSnapshot, x.err)
		}
	}
	if x.err != nil {
		clear(x.buf)
	}
	return x.buf
}

func (x *restorer) u8() uint8   { return x.next(1)[0] }
func (x *restorer) u16() uint16 { return binary.LittleEndian.Uint16(x.next(2)) }
func (x *restorer) u64() uint64 { return binary.LittleEndian.Uint64(x.next(8)) }

func (x *restorer) header() error {
	s := x.s
	magic := string(x.next(len(snapshotMagic)))
	if s.judges = magic == judgingMagic || magic == provingMagic; x.err == nil && !s.judges && magic != snapshotMagic {
		return fmt.Errorf("%w: begins with %q, want %q", ErrSnapshot, magic, snapshotMagic)
	}
	s.index, s.clock, s.mark = x.u64(), binding.Time(x.u64()), x.u64()
	s.setHistory(max(0, binding.Time(x.u64())))
	s.historySince = binding.Time(x.u64())
	for n := x.u16(); n > 0 && x.err == nil; n-- {
		if err := x.source(); err != nil {
			return err
		}
	}
	table, err := x.piece("link table")
	if err != nil {
		return err
	}
	if s.links, err = link.ParseTable(table); err != nil {
		return fmt.Errorf("%w: link table: %w", ErrSnapshot, err)
	}
	if s.judges {
		statements, err := x.piece("statements")
		if err != nil {
			return err
		}
		if err := s.parseStatements(statements); err != nil {
			return err
		}
	}
	if magic == provingMagic {
		completeness, err := x.piece("completeness")
		if err != nil {
			return err
		}
		return s.parseCompleteness(completeness)
	}
	return nil
}

// piece reads a length, and then that many octets of the snapshot.
func (x *restorer) piece(what string) ([]byte, error) {
	size := binary.LittleEndian.Uint32(x.next(4))
	if x.err != nil {
		return nil, x.err
	}
	var piece bytes.Buffer // grows with the data that arrives, so a wrong length allocates nothing
	if _, err := io.CopyN(&piece, x.r, int64(size)); err != nil {
		return nil, fmt.Errorf("%w: %s cut short: %w", ErrSnapshot, what, err)
	}
	return piece.Bytes(), nil
}

func (x *restorer) source() error {
	size := int(x.u16())
	if size > maxSourceName {
		return fmt.Errorf("%w: name of a source of %d octets", ErrSnapshot, size)
	}
	name := string(x.next(size))
	if x.err != nil {
		return x.err
	}
	if x.s.byName[name] != nil {
		return fmt.Errorf("%w: source %q twice", ErrSnapshot, name)
	}
	src := x.s.source(name)
	if src == nil {
		return fmt.Errorf("%w: too many sources", ErrSnapshot)
	}
	src.gen = x.u8()
	flags := x.u8()
	src.resyncing, src.sweeping, src.links = flags&flagResyncing != 0, flags&flagSweeping != 0, flags&flagLinks != 0
	src.lastResync = binding.Time(x.u64())
	src.swept = readPosition(x.next(34))
	src.swept.duid = bytes.Clone(x.next(int(x.u8())))
	if flags&flagIPv4 != 0 {
		src.family = binding.IPv4
		src.trust = trust{vouched: binding.Time(x.u64()), lostUntil: binding.Time(x.u64()), longest: binary.LittleEndian.Uint32(x.next(4)),
			recalled: flags&flagRecalled != 0}
	}
	return x.err
}

// parts reads all records of the snapshot, on as many processors as there are.
func (x *restorer) parts() error {
	workers := runtime.GOMAXPROCS(0)
	stop, todo, queue := make(chan struct{}), make(chan *part), make(chan *part, workers)
	x.used = make(chan []byte, 2*workers)
	links := x.s.links.Snapshot() // taken here, because the first call changes the table
	built := make([]*partBuilder, workers)
	var running sync.WaitGroup
	defer running.Wait()
	defer close(stop)
	running.Go(func() {
		defer close(queue)
		defer close(todo)
		x.read(func(p *part) bool {
			for _, to := range []chan *part{queue, todo} {
				select {
				case to <- p:
				case <-stop:
					return false
				}
			}
			return true
		})
	})
	for i := range workers {
		running.Go(func() {
			for p := range todo {
				if built[i] == nil {
					built[i] = newPartBuilder(x.s, links)
				}
				built[i].build(p)
				close(p.done)
			}
		})
	}
	for p := range queue {
		<-p.done
		if err := x.take(p); err != nil {
			return err
		}
	}
	for _, b := range built {
		if b != nil {
			x.s.addCounts(b.counts)
		}
	}
	return nil
}

// take puts the next part of the snapshot into the store.
func (x *restorer) take(p *part) error {
	if p.records > 0 {
		if x.records > 0 && !inOrder(x.lastAt, x.last, p.firstAt, p.first) {
			return errOrder
		}
		x.builder.add(p.pages)
		for i, pairs := range p.pairs {
			x.pairs[i] = append(x.pairs[i], pairs)
		}
		x.last, x.lastAt = bytes.Clone(p.last), p.lastAt
	}
	x.records += p.records
	select {
	case x.used <- p.octets:
	default:
	}
	return p.err
}

// finish builds the store's indexes from the pairs of all parts.
func (x *restorer) finish() {
	x.builder.finish()
	var running sync.WaitGroup
	for i, t := range []*pairTree{x.s.addresses, x.s.duids, x.s.relays, x.s.remotes} {
		running.Go(func() { t.build(x.pairs[i], i > 0) }) // an address has a pair for each entry
	}
	running.Wait()
}

// validate returns nil if octets from a snapshot may be used as a client's record, else an error that wraps ErrSnapshot.
func (r record) validate(sources int) error {
	if len(r) < recordHead || int(r[4]) == 0 || int(r[4]) > binding.MaxDUID || len(r) < recordHead+int(r[4]) {
		return fmt.Errorf("%w: record of %d octets without a duid", ErrSnapshot, len(r))
	}
	first, off := int(binary.LittleEndian.Uint16(r)), recordHead+int(r[4])
	for i := range int(r[5]) {
		if len(r) < off+2 || len(r) < off+2+int(binary.LittleEndian.Uint16(r[off:])) {
			return fmt.Errorf("%w: octet string %d of a record is cut short", ErrSnapshot, i+1)
		}
		off += 2 + int(binary.LittleEndian.Uint16(r[off:]))
	}
	if first != off || r.entries() == 0 {
		return fmt.Errorf("%w: record with %d entries from offset %d, want %d", ErrSnapshot, r.entries(), first, off)
	}
	var last order
	chain := uint8(0) // number of the last chain that was found valid; a client's entries mostly share one
	for i := range r.entries() {
		n, err := r.validateEntry(off, sources, &chain)
		if err != nil {
			return fmt.Errorf("entry %d: %w", i, err)
		}
		o := packed(r[off:]).order()
		if i > 0 && last.compare(&o) >= 0 {
			return fmt.Errorf("%w: entry %d of a record is out of order", ErrSnapshot, i)
		}
		last = o
		off += n
	}
	if off != len(r) {
		return fmt.Errorf("%w: record with %d octets after its entries", ErrSnapshot, len(r)-off)
	}
	return nil
}

// validateEntry checks the entry at an offset of a client's record in a snapshot of the store, and returns its size.
func (r record) validateEntry(off, sources int, chain *uint8) (int, error) {
	if len(r)-off < entryHead {
		return 0, fmt.Errorf("%w: cut short", ErrSnapshot)
	}
	p := packed(r[off:])
	if p.bits() > 128 || p.hasSecond() && len(p) < entryHead+addressOctets(p.bits())+secondOctets || len(p) < p.size() {
		return 0, fmt.Errorf("%w: length %d, cut short", ErrSnapshot, p.bits())
	}
	prefix := netip.PrefixFrom(netip.AddrFrom16(p.octets()), int(p.bits()))
	switch {
	case p.overdue() && p.until() <= 0 || p.hasSecond() && p.state() != binding.Active ||
		p.kind() > binding.PD || p.kind() != binding.PD && p.bits() != 128 && !p.ipv4() || prefix != prefix.Masked():
		return 0, fmt.Errorf("%w: kind %d of %v", ErrSnapshot, p[0], prefix)
	case p.source() == 0 || int(p.source()) > sources:
		return 0, fmt.Errorf("%w: source %d of %d", ErrSnapshot, p.source(), sources)
	case p.state() != binding.Active && p.mark() == 0:
		return 0, fmt.Errorf("%w: end without mark", ErrSnapshot)
	case p[2] > r[5] || p[3] > r[5] || p[4] > r[5]:
		return 0, fmt.Errorf("%w: octet string %d, %d or %d of %d", ErrSnapshot, p[2], p[3], p[4], r[5])
	}
	if p.hasSecond() {
		if source, name := binary.LittleEndian.Uint16(p.second()), p.second()[3]; source == 0 || int(source) > sources || name > r[5] {
			return 0, fmt.Errorf("%w: second reporter with source %d of %d and octet string %d of %d", ErrSnapshot, source, sources, name, r[5])
		}
		reporters := r.second(p)
		for x := range reporters.all {
			if x.source == 0 || int(x.source) > sources {
				return 0, fmt.Errorf("%w: further reporter with source %d of %d", ErrSnapshot, x.source, sources)
			}
		}
	}
	if p[2] != *chain {
		if err := binding.Chain(r.text(p[2])).Validate(); err != nil {
			return 0, fmt.Errorf("%w: %w", ErrSnapshot, err)
		}
		*chain = p[2]
	}
	return p.size(), nil
}
