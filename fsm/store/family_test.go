package store_test

import (
	"bytes"
	"net/netip"
	"slices"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
)

// drawTwin draws a change of either family. The two have the same octets wherever they can: in DUID, remote-id, relay-id and address.
func drawTwin(t *rapid.T, f binding.Family, now binding.Time) binding.Change {
	small := func(what string) byte { return rapid.ByteRange(1, 3).Draw(t, what) }
	id := func(what string) []byte { return []byte{0, 0, 0, 9, small(what)} }
	l := binding.Lease4{Address: netip.AddrFrom4([4]byte{32, 1, small("subnet"), small("host")}), HardwareType: 1, HardwareAddress: id("mac")}
	remote, relay := id("remote-id"), id("relay-id")
	if rapid.Bool().Draw(t, "relayed") {
		l.ClientID, l.RelayAgentInfo = id("client-id"), slices.Concat([]byte{2, 5}, remote, []byte{12, 5}, relay)
	}
	if rapid.Bool().Draw(t, "client-id of a MAC address") { // its own, or that of the device before
		l.ClientID = append([]byte{1}, id("client-id")...)
	}
	c := storetest.Grant4(l, now)
	if f == binding.IPv6 {
		var a [16]byte
		copy(a[:], l.Address.AsSlice())
		c.Binding.Kind, c.Binding.Prefix = binding.PD, netip.PrefixFrom(netip.AddrFrom16(a), 32)
		c.Binding.Chain = binding.AppendChain(nil, netip.Addr{}, []binding.Level{{Link: netip.MustParseAddr("::5"), // its /64 has all mapped addresses
			Options: slices.Concat([]byte{0, 37, 0, 5}, remote, []byte{0, 53, 0, 5}, relay)}})
	}
	switch rapid.IntRange(0, 7).Draw(t, "event") {
	case 0:
		c.Event, c.Reason = binding.End, binding.Released
	case 1:
		if f == binding.IPv4 {
			return storetest.Subnet4("a", netip.PrefixFrom(l.Address, 21+int(small("length"))).Masked().String())
		}
	}
	return c
}

// TestFamiliesStayApart feeds both families into one store, and each into a store of its own. All answers of a family must be those of its own
// store, and each index must find what a walk over everything finds.
func TestFamiliesStayApart(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := record.Hasher{Values: rapid.SampledFrom([]uint32{0, 3}).Draw(t, "hashes")}
		both, alone := storetest.Drive(store.NewWithHasher(h)), [2]*storetest.Driver{storetest.Drive(store.NewWithHasher(h)), storetest.Drive(store.NewWithHasher(h))}
		for range rapid.IntRange(1, 60).Draw(t, "changes") {
			f := binding.Family(rapid.IntRange(0, 1).Draw(t, "family"))
			now := both.Now + rapid.SampledFrom([]binding.Time{1000, 1000, 400_000}).Draw(t, "later")
			c := drawTwin(t, f, now)
			both.Now, alone[0].Now, alone[1].Now = now, now, now
			both.Send(f.String(), 1, c)
			alone[f].Send(f.String(), 1, c)
			for _, s := range []*storetest.Driver{both, alone[0], alone[1]} {
				s.Settle()
			}
		}
		if rapid.Bool().Draw(t, "restored") {
			var b bytes.Buffer
			v := both.Snapshot()
			_, err := v.WriteTo(&b)
			v.Release()
			if err == nil {
				both.Store, err = store.RestoreWithHasher(&b, h)
			}
			if err != nil {
				t.Fatalf("snapshot: %v", err)
			}
		}
		v := both.View()
		defer v.Release()
		for f, s := range alone {
			own := s.View()
			compareFamily(t, v, own, binding.Family(f))
			own.Release()
		}
		checkIndexes4(t, v)
		var c binding.Client
		for _, m := range v.Oldest(0, make([]binding.Mark, 0, 1000)) {
			if v.At(m, &c) && c.Entries[0].Prefix.Addr().Is4() {
				t.Fatalf("a subscriber gets %v", c.Entries[0].Prefix)
			}
		}
		for cursor := v.Walk(binding.Query{Family: binding.IPv4, Ended: true}); cursor.Next(&c); {
			mapped := netip.AddrFrom16(c.Entries[0].Prefix.Addr().As16())
			m := binding.Mark{Change: c.Entries[0].Change, Place: record.PlaceOf(c.Link, h.Of(c.DUID))}
			since := binding.Client{DUID: c.DUID}
			v.Since(binding.Mark{Place: m.Place}, &since)
			if _, _, found := v.FindAddress(mapped); found || slices.Contains(v.SelectLinks(nil, mapped), c.Link) || v.At(m, new(binding.Client)) || len(since.Entries) > 0 {
				t.Fatalf("DHCPv6 finds %v", c.Entries[0].Prefix)
			}
		}
	})
}

func twinQueries(f binding.Family) (list []binding.Query) {
	list = append(list, binding.Query{Family: f}, binding.Query{Family: f, Ended: true})
	for n := range byte(4) {
		id := []byte{0, 0, 0, 9, n}
		duid := binding.AppendDUID4(nil, 1, id, nil)
		list = append(list, binding.Query{Family: f, By: binding.ByRelayID, Value: id}, binding.Query{Family: f, By: binding.ByRemoteID, Value: id},
			binding.Query{Family: f, By: binding.ByClientID, Value: id}, binding.Query{Family: f, By: binding.ByClientID, Value: duid},
			binding.Query{Family: f, By: binding.ByClientID, Value: duid[2:]})
		if f == binding.IPv4 {
			list = append(list, binding.Query{Family: f, By: binding.ByMAC, Value: duid})
		}
	}
	return list
}

func compareFamily(t *rapid.T, both, own *store.View, f binding.Family) {
	sorted := func(v *store.View, c interface{ Next(*binding.Client) bool }) []storetest.Shown {
		return slices.SortedFunc(slices.Values(storetest.Collect(v, c)), byHome)
	}
	for _, q := range twinQueries(f) {
		if d := gocmp.Diff(sorted(own, own.Select(q)), sorted(both, both.Select(q))); d != "" {
			t.Fatalf("%+v (-alone +with the other family):\n%s", q, d)
		}
		_, clients, _ := both.Walk(q).AppendPlain(make([]byte, 0, 1<<16), 1<<16, nil, both.Clock())
		if most := len(storetest.Collect(own, own.Select(q))); clients > most || f == binding.IPv4 && clients > 0 {
			t.Fatalf("%+v: DHCPv6 messages about %d clients", q, clients)
		}
	}
	if f == binding.IPv6 {
		if d := gocmp.Diff(sorted(own, everyClient(own)), sorted(both, everyClient(both))); d != "" {
			t.Fatalf("changes (-alone +with IPv4):\n%s", d)
		}
	}
}

func checkIndexes4(t *rapid.T, v *store.View) {
	for _, q := range twinQueries(binding.IPv4)[2:] {
		var want []storetest.Shown
		var c binding.Client
		for all := v.Select(binding.Query{Family: binding.IPv4}); all.Next(&c); {
			if slices.ContainsFunc(c.Entries, func(e binding.Entry) bool {
				l := binding.ReadLease4(e.Prefix.Addr(), c.DUID, e.Options)
				if _, link, ok := v.FindAddress(l.Address); e.State == binding.Active && (!ok || link != c.Link) {
					t.Fatalf("%v is not found by its address", l.Address)
				}
				return e.State == binding.Active && (bytes.Equal(l.ID(q.By), q.Value) || q.By == binding.ByMAC && bytes.Equal(c.DUID, q.Value))
			}) {
				want = append(want, storetest.ShowClient(v, &c))
			}
		}
		if d := gocmp.Diff(slices.SortedFunc(slices.Values(want), byHome), slices.SortedFunc(slices.Values(storetest.Collect(v, v.Select(q))), byHome)); d != "" {
			t.Fatalf("%+v (-walk +index):\n%s", q, d)
		}
	}
}
