package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/link"
)

// part is a piece of the snapshot's records on its way into the store. Several are prepared in parallel, and then taken in order.
type part struct {
	octets  []byte // complete records, each preceded by its size and place
	err     error  // the error that occurred after these records
	records uint64 // number of valid records
	done    chan struct{}

	pages   []child
	pairs   [4]bucketed
	first   record // the first record; points into octets
	firstAt uint64
	last    record
	lastAt  uint64
}

// firstPart and nextPart are the sizes of parts in octets. The first is smaller, because a small snapshot needs little memory.
const (
	firstPart = 1 << 17 // more than the largest record
	nextPart  = 1 << 20
)

// read divides the snapshot's records into parts, until give returns false.
func (x *restorer) read(give func(*part) bool) {
	var rest []byte
	records := uint64(0)
	for size := firstPart; ; size = nextPart {
		p := &part{octets: x.room(size), done: make(chan struct{})}
		n := copy(p.octets, rest)
		m, err := io.ReadFull(x.r, p.octets[n:])
		octets := p.octets[:n+m]
		whole, count, ended := wholeRecords(octets)
		records += count
		p.octets, rest = octets[:whole], octets[whole:]
		switch {
		case ended && len(rest) >= 10:
			if want := binary.LittleEndian.Uint64(rest[2:]); want != records {
				p.err = fmt.Errorf("%w: ends after %d records, counts %d", ErrSnapshot, records, want)
			}
		case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
			p.err = fmt.Errorf("%w: cut short: %w", ErrSnapshot, err)
		case err != nil:
			p.err = err
		}
		if !give(p) || ended && len(rest) >= 10 || err != nil {
			return
		}
	}
}

// room returns memory for a part of this size.
func (x *restorer) room(size int) []byte {
	select {
	case b := <-x.used:
		if cap(b) >= size {
			return b[:size]
		}
	default:
	}
	b := make([]byte, size)
	x.s.epochs.huge.Expect(&b[0])
	return b
}

// wholeRecords returns how many octets and records of a snapshot are complete, and whether the end of all records follows them.
func wholeRecords(b []byte) (octets int, records uint64, ended bool) {
	for octets+2 <= len(b) {
		size := int(binary.LittleEndian.Uint16(b[octets:]))
		if size == 0 {
			return octets, records, true
		}
		if octets+10+size > len(b) {
			break
		}
		octets += 10 + size
		records++
	}
	return octets, records, false
}

// partBuilder makes pages from parts of a snapshot. Several work for one store in parallel.
type partBuilder struct {
	links  *link.Links
	counts *Store // has the snapshot's sources but no trees; its counts are added to the store at the end
	pages  *tree  // only makes pages; it has no nodes
	items  []item
	size   int
	pairs  [4][]pair // for the indexes, of the part that is being built
}

// newPartBuilder makes a builder for the store, whose links must be these. A builder changes nothing in the store, because several work in
// parallel.
func newPartBuilder(s *Store, links *link.Links) *partBuilder {
	b := &partBuilder{links: links, counts: newStore(s.hash)}
	for _, src := range s.sources {
		b.counts.source(src.name)
	}
	b.pages = newTree(&epochs{now: s.epochs.now, memory: s.epochs.memory})
	b.pages.history = s.history
	return b
}

// build checks the records of a part, and makes pages of them, and pairs for the indexes.
func (b *partBuilder) build(p *part) {
	for octets := p.octets; len(octets) > 0; p.records++ {
		size := int(binary.LittleEndian.Uint16(octets))
		lh, rec := binary.LittleEndian.Uint64(octets[2:]), record(octets[10:10+size:10+size])
		octets = octets[10+size:]
		if err := b.check(p, lh, rec); err != nil {
			p.err = err
			break
		}
		b.index(lh, rec)
		it := item{place: lh, rec: rec}
		if len(b.items) > 0 && b.size+it.need() > fillPage {
			b.close(p)
		}
		b.items = append(b.items, it)
		b.size += it.need()
		p.last, p.lastAt = rec, lh
	}
	b.close(p)
	for i, pairs := range b.pairs {
		p.pairs[i], b.pairs[i] = inBuckets(pairs, b.pages.epochs.huge), pairs[:0]
	}
}

// close makes a page of the clients' records collected so far.
func (b *partBuilder) close(p *part) {
	if len(b.items) == 0 {
		return
	}
	pg := b.pages.pageOf(b.items)
	var left page
	if n := len(p.pages); n > 0 {
		left = p.pages[n-1].page
	}
	lh, r := parting(left, pg)
	p.pages = append(p.pages, child{place: lh, rest: r, due: pg.due(), newest: pg.newest(), page: pg})
	b.items, b.size = b.items[:0], 0
}

// errOrder says that records of a snapshot are not in the order of the tree.
var errOrder = fmt.Errorf("%w: record out of order", ErrSnapshot)

// check returns an error if a record, the next of the part, may not be in the store.
func (b *partBuilder) check(p *part, lh uint64, rec record) error {
	if err := rec.validate(len(b.counts.sources)); err != nil {
		return err
	}
	if want := b.counts.hash.of(rec.duid()); uint32(lh) != want || placeLink(lh) == 0 {
		return fmt.Errorf("%w: place %x of duid %s", ErrSnapshot, lh, binding.FormatDUID(rec.duid()))
	}
	if id := placeLink(lh); (p.records == 0 || id != placeLink(p.lastAt)) && b.links.Identity(id) == nil {
		return fmt.Errorf("%w: a client on link %d, which does not exist", ErrSnapshot, id)
	}
	if p.records == 0 {
		p.first, p.firstAt = rec, lh
	} else if !inOrder(p.lastAt, p.last, lh, rec) {
		return errOrder
	}
	return nil
}

// inOrder reports whether a client's record comes after the last one in the order of the tree.
func inOrder(lastAt uint64, last record, lh uint64, rec record) bool {
	if lh != lastAt {
		return lh > lastAt
	}
	if c := bytes.Compare(last.duid(), rec.duid()); c != 0 {
		return c < 0
	}
	var end order
	for e := range last.all {
		end = e.order()
	}
	o := packed(rec.first()).order()
	return end.compare(&o) < 0
}

// index collects the pairs for the indexes of a client's restored record, and counts its entries.
func (b *partBuilder) index(lh uint64, rec record) {
	s, x := b.counts, &b.pairs
	x[1] = append(x[1], pair{uint32(lh), uint32(lh >> 32), 0})
	var last uint8
	for packed := range rec.all {
		e := rec.unpack(packed)
		a := e.address()
		x[0] = append(x[0], pairOf(a.hash(s.hash), lh))
		s.count(lh, &e)
		if packed.ids() == last {
			continue
		}
		last = packed.ids()
		s.ids.gather(s.hash, e.ids())
		for _, h := range s.ids.relays {
			x[2] = append(x[2], pairOf(h, lh))
		}
		for _, h := range s.ids.remotes {
			x[3] = append(x[3], pairOf(h, lh))
		}
	}
}
