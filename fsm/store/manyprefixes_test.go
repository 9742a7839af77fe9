package store

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
)

// crowdedClient is a store in which one client has that many addresses and prefixes without a relay.
func crowdedClient(leases int) *Store {
	s := newAtNewestLevel()
	for n := range leases {
		address := [16]byte{0x20, 1, 0xd, 0xb8}
		binary.BigEndian.PutUint32(address[12:], uint32(n))
		s.Apply(Batch{Index: s.index + 1, Clock: s.clock + 1, Source: "kea", Changes: []binding.Change{
			{Event: binding.Upsert, Binding: binding.Binding{Kind: binding.NA, DUID: []byte("duid"), Prefix: netip.PrefixFrom(netip.AddrFrom16(address), 128), Valid: 7200}},
			{Event: binding.Upsert, Binding: binding.Binding{Kind: binding.PD, DUID: []byte("duid"), Prefix: delegated(n), Valid: 7200}},
		}})
	}
	return s
}

// TestPrefixesSearchTheirAnchorOnce has a client's address change beside hundreds of its prefixes. Where they belong is looked up once for all:
// each search allocates, so that many would show.
func TestPrefixesSearchTheirAnchorOnce(t *testing.T) {
	const leases = 300
	s := crowdedClient(leases)
	if n := testing.AllocsPerRun(10, func() { s.follow([]byte("duid"), &entry{kind: binding.NA, source: 1}) }); n >= leases {
		t.Errorf("%v allocations for %d prefixes, want a few for all", n, leases)
	}
}

// BenchmarkUnrelayed measures new leases of one client that has many addresses and prefixes without a relay: each address may take all the
// prefixes to its link.
func BenchmarkUnrelayed(b *testing.B) {
	for _, leases := range []int{250, 500, 1000} {
		b.Run(fmt.Sprintf("%d addresses and prefixes", leases), func(b *testing.B) {
			for b.Loop() {
				crowdedClient(leases)
			}
		})
	}
}

// BenchmarkNameWithoutLink measures new leases whose source names a link that it has not defined, so that each prefix is on a link of its own, and
// their end.
func BenchmarkNameWithoutLink(b *testing.B) {
	for _, leases := range []int{25_000, 50_000, 100_000} {
		b.Run(fmt.Sprintf("%d prefixes", leases), func(b *testing.B) {
			for b.Loop() {
				s := newAtNewestLevel()
				for _, event := range []binding.Event{binding.Upsert, binding.End} {
					for n := range leases {
						s.Apply(Batch{Index: s.index + 1, Clock: s.clock + 1, Source: "kea", Changes: []binding.Change{{Event: event, Reason: binding.Released, Binding: binding.Binding{
							Kind: binding.PD, DUID: fmt.Append(nil, "client ", n), Prefix: delegated(n), Valid: 7200, LinkName: []byte("vlan7")}}}})
					}
				}
			}
		})
	}
}
