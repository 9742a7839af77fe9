package rules_test

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
)

func TestAnIPv4LeaseWithoutASubnetIsOnItsSlash24(t *testing.T) {
	s := storetest.NewDriver()
	a := netip.MustParseAddr("192.0.2.7")
	s.Send("kea", 1, storetest.Grant4(binding.Lease4{Address: a, ClientID: []byte("a")}, s.Now))
	for _, want := range []string{"[192.0.2.0/24] 192.0.2.0", "[192.0.0.0/22] 192.0.0.0"} {
		v := s.View()
		if _, id, _ := v.FindAddress(a); fmt.Sprint(v.LinkPrefixes(id), v.Representative(id)) != want {
			t.Errorf("the lease is on %v, represented by %v, want %s", v.LinkPrefixes(id), v.Representative(id), want)
		}
		v.Release()
		s.Send("kea", 1, storetest.Subnet4("a", "192.0.0.0/22"))
	}
}

// TestPrefixesSearchTheirAnchorOnce has a client's address change beside hundreds of its prefixes. Where they belong is looked up once for all:
// each search allocates, so that many would show.
func TestPrefixesSearchTheirAnchorOnce(t *testing.T) {
	const leases = 300
	s := storetest.CrowdedClient(leases)
	if n := testing.AllocsPerRun(10, func() {
		storetest.Rules(s).MovePrefixesWithAddress([]byte("duid"), &record.Entry{Kind: binding.NA, Source: 1})
	}); n >= leases {
		t.Errorf("%v allocations for %d prefixes, want a few for all", n, leases)
	}
}

// BenchmarkUnrelayed measures new leases of one client that has many addresses and prefixes without a relay: each address may take all the
// prefixes to its link.
func BenchmarkUnrelayed(b *testing.B) {
	for _, leases := range []int{250, 500, 1000} {
		b.Run(fmt.Sprintf("%d addresses and prefixes", leases), func(b *testing.B) {
			for b.Loop() {
				storetest.CrowdedClient(leases)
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
				s := storetest.NewAtNewestLevel()
				for _, event := range []binding.Event{binding.Upsert, binding.End} {
					for n := range leases {
						s.Apply(store.Batch{Index: storetest.Context(s).Index + 1, Clock: storetest.Context(s).Clock + 1, Source: "kea", Changes: []binding.Change{{Event: event, Reason: binding.Released, Binding: binding.Binding{
							Kind: binding.PD, DUID: fmt.Append(nil, "client ", n), Prefix: storetest.Delegated(n), Valid: 7200, LinkName: []byte("vlan7")}}}})
					}
				}
			}
		})
	}
}
