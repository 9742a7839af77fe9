package table

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/link"
	"github.com/leasehold/leasehold/fsm/store/internal/btree"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// part is a run of consecutive records from a snapshot. Several parts are turned into pages in parallel, and then added to the table in order.
type part struct {
	octets  []byte // complete records, each preceded by its size and place
	err     error  // the error that occurred after these records
	records uint64 // number of valid records
	done    chan struct{}

	pages   []btree.Child
	pairs   [4]btree.Bucketed
	first   record.Record // the first record; points into octets
	firstAt uint64
	last    record.Record
	lastAt  uint64
}

// firstPart and nextPart are the sizes of parts in octets. The first is smaller, because a small snapshot needs little memory.
const (
	firstPart = 1 << 17 // more than the largest record
	nextPart  = 1 << 20
)

// read reads the snapshot's records, and passes them to the callback in parts. It stops at the end, on an error, or if the callback returns false.
func (x *loader) read(give func(*part) bool) {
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
				p.err = fmt.Errorf("%w: ends after %d records, counts %d", record.ErrSnapshot, records, want)
			}
		case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
			p.err = fmt.Errorf("%w: cut short: %w", record.ErrSnapshot, err)
		case err != nil:
			p.err = err
		}
		if !give(p) || ended && len(rest) >= 10 || err != nil {
			return
		}
	}
}

// room returns memory for a part of this size.
func (x *loader) room(size int) []byte {
	select {
	case b := <-x.used:
		if cap(b) >= size {
			return b[:size]
		}
	default:
	}
	b := make([]byte, size)
	x.table.epochs.Huge.Expect(&b[0])
	return b
}

// wholeRecords returns the total size and the number of the complete records at the start of b. It also reports whether the end marker follows them.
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
	links   *link.Links
	counted *Table      // holds only counts and no entries; they are added to the real table at the end
	pages   *btree.Tree // only makes pages; it has no nodes
	items   []btree.Item
	size    int
	pairs   [4][]btree.Pair // for the indexes, of the part that is being built
}

// newPartBuilder returns a builder for the table s, which has these links. A builder does not change s, because several work in parallel.
func newPartBuilder(s *Table, links *link.Links) *partBuilder {
	b := &partBuilder{links: links, counted: New(s.hash, nil, new(record.Ledger))}
	for range *s.counts {
		*b.counted.counts = append(*b.counted.counts, new(record.NewCounts()))
	}
	b.pages = s.clients.PageMaker()
	return b
}

// build checks the records of a part, and makes pages of them, and pairs for the indexes.
func (b *partBuilder) build(p *part) {
	for octets := p.octets; len(octets) > 0; p.records++ {
		size := int(binary.LittleEndian.Uint16(octets))
		place, rec := binary.LittleEndian.Uint64(octets[2:]), record.Record(octets[10:10+size:10+size])
		octets = octets[10+size:]
		if err := b.check(p, place, rec); err != nil {
			p.err = err
			break
		}
		b.index(place, rec)
		it := btree.Item{Place: place, Rec: rec}
		if len(b.items) > 0 && b.size+it.Need() > btree.FillPage {
			b.close(p)
		}
		b.items = append(b.items, it)
		b.size += it.Need()
		p.last, p.lastAt = rec, place
	}
	b.close(p)
	for i, pairs := range b.pairs {
		p.pairs[i], b.pairs[i] = btree.InBuckets(pairs, b.pages.Epochs.Huge), pairs[:0]
	}
}

// close makes a page of the clients' records collected so far.
func (b *partBuilder) close(p *part) {
	if len(b.items) == 0 {
		return
	}
	pg := b.pages.PageOf(b.items)
	var left btree.Page
	if n := len(p.pages); n > 0 {
		left = p.pages[n-1].Page
	}
	place, r := btree.Parting(left, pg)
	p.pages = append(p.pages, btree.Child{Place: place, Rest: r, Due: pg.Due(), Newest: pg.Newest(), Page: pg})
	b.items, b.size = b.items[:0], 0
}

// errOrder says that records of a snapshot are not in the order of the tree.
var errOrder = fmt.Errorf("%w: record out of order", record.ErrSnapshot)

// check returns an error if the next record of the part is invalid or out of order.
func (b *partBuilder) check(p *part, place uint64, rec record.Record) error {
	if err := rec.Validate(len(*b.counted.counts)); err != nil {
		return err
	}
	if want := b.counted.hash.Of(rec.DUID()); uint32(place) != want || record.LinkOf(place) == 0 {
		return fmt.Errorf("%w: place %x of duid %s", record.ErrSnapshot, place, binding.FormatDUID(rec.DUID()))
	}
	if id := record.LinkOf(place); (p.records == 0 || id != record.LinkOf(p.lastAt)) && b.links.Identity(id) == nil {
		return fmt.Errorf("%w: a client on link %d, which does not exist", record.ErrSnapshot, id)
	}
	if p.records == 0 {
		p.first, p.firstAt = rec, place
	} else if !inOrder(p.lastAt, p.last, place, rec) {
		return errOrder
	}
	return nil
}

// inOrder reports whether a client's record comes after the last one in the order of the tree.
func inOrder(lastAt uint64, last record.Record, place uint64, rec record.Record) bool {
	if place != lastAt {
		return place > lastAt
	}
	if c := bytes.Compare(last.DUID(), rec.DUID()); c != 0 {
		return c < 0
	}
	var end record.Order
	for e := range last.All {
		end = e.Order()
	}
	o := record.Packed(rec.First()).Order()
	return end.Compare(&o) < 0
}

// index collects the pairs for the indexes of a client's restored record, and counts its entries.
func (b *partBuilder) index(place uint64, rec record.Record) {
	s, x := b.counted, &b.pairs
	x[1] = append(x[1], btree.Pair{KeyHash: uint32(place), Link: uint32(place >> 32), DUID: 0})
	var last uint8
	for packed := range rec.All {
		e := rec.Unpack(packed)
		a := e.Address()
		x[0] = append(x[0], btree.PairOf(a.Hash(s.hash), place))
		s.count(place, &e)
		if packed.IDs() == last {
			continue
		}
		last = packed.IDs()
		s.ids.gather(s.hash, e.IDs())
		for _, h := range s.ids.relays {
			x[2] = append(x[2], btree.PairOf(h, place))
		}
		for _, h := range s.ids.remotes {
			x[3] = append(x[3], btree.PairOf(h, place))
		}
	}
}
