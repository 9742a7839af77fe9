package table

import (
	"encoding/binary"
	"net/netip"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/btree"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// Only the rules of format levels below 7 use this file. Its work has no bound.

// MergeGenerations moves all entries of a source whose generation is old to the generation into.
func (t *Table) MergeGenerations(number uint16, old func(gen uint8) bool, into uint8) {
	leases := t.counts.Of(number).LeasesByGeneration
	var p btree.Path
	for ok := t.clients.Seek(&p, &record.Key{}) && p.Settle(); ok; ok = p.Next() {
		t.clients.MakeWritable(&p)
		for e := range p.Record().All {
			if e.Source() != number || !old(e.Generation()) {
				continue
			}
			if e.State() == binding.Active {
				leases[e.Generation()]--
				leases[into]++
			}
			e.SetGeneration(into)
		}
	}
}

// AddLinksNamed adds to links every link that has leases for which a source has sent this link name.
func (t *Table) AddLinksNamed(links map[binding.LinkID]struct{}, number uint16, name string) {
	for id := range t.census.names[string(t.census.nameKey(&record.Entry{Source: number, LinkName: []byte(name)}))] {
		links[id] = struct{}{}
	}
}

// AddLinksIn adds to links every link that has bindings with a link-address, or an unrelayed address, in the prefix within.
func (t *Table) AddLinksIn(links map[binding.LinkID]struct{}, within netip.Prefix) {
	root, height := t.places.Root, t.places.Height
	if within.Bits() > blockBits { // unrelayed bindings are counted at the beginning of their block
		block, _ := within.Addr().Prefix(blockBits)
		eachSpot(root, height, block.Addr(), func(s *spot, a netip.Addr) bool {
			if s.relayed || a != block.Addr() {
				return false
			}
			links[s.link] = struct{}{}
			return true
		})
	}
	within = within.Masked()
	eachSpot(root, height, within.Addr(), func(s *spot, a netip.Addr) bool {
		if !s.ended && within.Contains(a) {
			links[s.link] = struct{}{}
		}
		half, _ := a.Prefix(min(within.Bits(), 64)) // spots with one first half are not in the order of addresses
		return half.Contains(within.Addr())
	})
}

// eachSpot calls f for each spot, until f returns false. Spots are sorted by the upper 64 bits of their address, and then unrelayed before relayed.
// The walk starts at the upper 64 bits of the given address.
func eachSpot(root *btree.Inner, height int, from netip.Addr, f func(*spot, netip.Addr) bool) {
	first := from.As16()
	var p btree.Path
	if !p.Seek(root, height, &record.Key{Place: binary.BigEndian.Uint64(first[:])}) {
		return
	}
	for ok := p.Settle(); ok; ok = p.Next() {
		if s := spotFrom(p.Place(), p.Record().DUID()); !f(&s, netip.AddrFrom16(s.octets)) {
			return
		}
	}
}
