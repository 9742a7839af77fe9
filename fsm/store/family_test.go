package store

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/fsm/binding"
)

// store4 is a store at the level of IPv4, with a clock and an index that tests advance.
type store4 struct {
	*Store
	now binding.Time
}

func newStore4(h hasher) *store4 {
	s := &store4{Store: newStore(h), now: 1_800_000_000_000}
	s.SetLevel(9)
	return s
}

func (s *store4) apply(source string, epoch uint64, changes ...binding.Change) Counts {
	for i := range changes {
		if err := changes[i].Validate(); err != nil {
			panic(err)
		}
	}
	return s.Apply(Batch{Index: s.index + 1, Clock: s.now, Source: source, Epoch: epoch, Changes: changes})
}

func (s *store4) settle() {
	for more := true; more; {
		_, more = s.Maintain(s.index+1, s.now, 1000)
	}
}

// grant4 is the report of a lease of 1,000 s whose last transaction was at the time at.
func grant4(l binding.Lease4, at binding.Time) binding.Change {
	c := binding.Change{Event: binding.Upsert, Binding: binding.Binding{Valid: 1000, LastTransaction: at, Stamp: uint32(at / 1000)}}
	l.Fill(&c.Binding, nil)
	return c
}

func subnet4(label, prefix string, pools ...string) binding.Change {
	l := &binding.Link{Label: label, Prefixes: []netip.Prefix{netip.MustParsePrefix(prefix)}}
	for _, p := range pools {
		l.Pools, _ = binding.AppendPool(l.Pools, p)
	}
	return binding.Change{Event: binding.DefineLink, Link: l}
}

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
	c := grant4(l, now)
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
			return subnet4("a", netip.PrefixFrom(l.Address, 21+int(small("length"))).Masked().String())
		}
	}
	return c
}

// TestFamiliesStayApart feeds both families into one store, and each into a store of its own. All answers of a family must be those of its own
// store, and each index must find what a walk over everything finds.
func TestFamiliesStayApart(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := hasher{values: rapid.SampledFrom([]uint32{0, 3}).Draw(t, "hashes")}
		both, alone := newStore4(h), [2]*store4{newStore4(h), newStore4(h)}
		for range rapid.IntRange(1, 60).Draw(t, "changes") {
			f := binding.Family(rapid.IntRange(0, 1).Draw(t, "family"))
			now := both.now + rapid.SampledFrom([]binding.Time{1000, 1000, 400_000}).Draw(t, "later")
			c := drawTwin(t, f, now)
			both.now, alone[0].now, alone[1].now = now, now, now
			both.apply(f.String(), 1, c)
			alone[f].apply(f.String(), 1, c)
			for _, s := range []*store4{both, alone[0], alone[1]} {
				s.settle()
			}
		}
		if rapid.Bool().Draw(t, "restored") {
			var b bytes.Buffer
			v := both.Snapshot()
			_, err := v.WriteTo(&b)
			v.Release()
			if err == nil {
				both.Store, err = restore(&b, h)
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
			m := binding.Mark{Change: c.Entries[0].Change, Place: place(c.Link, h.of(c.DUID))}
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

func compareFamily(t *rapid.T, both, own *View, f binding.Family) {
	sorted := func(v *View, c interface{ Next(*binding.Client) bool }) []shown {
		return slices.SortedFunc(slices.Values(collect(v, c)), byHome)
	}
	for _, q := range twinQueries(f) {
		if d := gocmp.Diff(sorted(own, own.Select(q)), sorted(both, both.Select(q))); d != "" {
			t.Fatalf("%+v (-alone +with the other family):\n%s", q, d)
		}
		_, clients, _ := both.Walk(q).AppendPlain(make([]byte, 0, 1<<16), 1<<16, nil, both.Clock())
		if most := len(collect(own, own.Select(q))); clients > most || f == binding.IPv4 && clients > 0 {
			t.Fatalf("%+v: DHCPv6 messages about %d clients", q, clients)
		}
	}
	if f == binding.IPv6 {
		if d := gocmp.Diff(sorted(own, own.Changes(0)), sorted(both, both.Changes(0))); d != "" {
			t.Fatalf("changes (-alone +with IPv4):\n%s", d)
		}
	}
}

func checkIndexes4(t *rapid.T, v *View) {
	for _, q := range twinQueries(binding.IPv4)[2:] {
		var want []shown
		var c binding.Client
		for all := v.Select(binding.Query{Family: binding.IPv4}); all.Next(&c); {
			if slices.ContainsFunc(c.Entries, func(e binding.Entry) bool {
				l := binding.ReadLease4(e.Prefix.Addr(), c.DUID, e.Options)
				if _, link, ok := v.FindAddress(l.Address); e.State == binding.Active && (!ok || link != c.Link) {
					t.Fatalf("%v is not found by its address", l.Address)
				}
				return e.State == binding.Active && (bytes.Equal(l.ID(q.By), q.Value) || q.By == binding.ByMAC && bytes.Equal(c.DUID, q.Value))
			}) {
				want = append(want, showClient(v, &c))
			}
		}
		if d := gocmp.Diff(slices.SortedFunc(slices.Values(want), byHome), slices.SortedFunc(slices.Values(collect(v, v.Select(q))), byHome)); d != "" {
			t.Fatalf("%+v (-walk +index):\n%s", q, d)
		}
	}
}

func TestASourceKeepsItsFamily(t *testing.T) {
	s := newStore4(hasher{})
	lease := grant4(binding.Lease4{Address: netip.MustParseAddr("192.0.2.7"), ClientID: []byte("a")}, s.now)
	six := binding.Change{Event: binding.Upsert, Binding: binding.Binding{Prefix: netip.MustParsePrefix("2001:db8::7/128"), DUID: []byte("a"), Valid: 10, LastTransaction: s.now}}
	for _, step := range []struct {
		later  binding.Time
		change binding.Change
		want   string
	}{
		{0, six, "1 IPv6"}, {0, lease, "0 IPv6"}, {0, subnet4("a", "192.0.2.0/24"), "0 IPv6"},
		{11_000, lease, "1 IPv4"}, // its only IPv6 lease has run out
		{0, six, "0 IPv4"},
	} {
		s.now += step.later
		s.settle()
		if got := fmt.Sprint(s.apply("kea", 1, step.change).Changed, s.Family("kea")); got != step.want {
			t.Errorf("a change of %v: changed and family are %s, want %s", step.change.Family(), got, step.want)
		}
	}
}

func TestAnIPv4LeaseWithoutASubnetIsOnItsSlash24(t *testing.T) {
	s := newStore4(hasher{})
	a := netip.MustParseAddr("192.0.2.7")
	s.apply("kea", 1, grant4(binding.Lease4{Address: a, ClientID: []byte("a")}, s.now))
	for _, want := range []string{"[192.0.2.0/24] 192.0.2.0", "[192.0.0.0/22] 192.0.0.0"} {
		v := s.View()
		if _, id, _ := v.FindAddress(a); fmt.Sprint(v.LinkPrefixes(id), v.Representative(id)) != want {
			t.Errorf("the lease is on %v, represented by %v, want %s", v.LinkPrefixes(id), v.Representative(id), want)
		}
		v.Release()
		s.apply("kea", 1, subnet4("a", "192.0.0.0/22"))
	}
}
