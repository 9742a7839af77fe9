package fsm

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
)

// leased is news that client n has an address, in the subnet that its source calls id.
func leased(n int, prefix, id string) Change {
	c := upsert(n)
	a := netip.MustParsePrefix(prefix).Addr().As16()
	a[14], a[15] = byte(n>>8), byte(n)
	c.Binding.Prefix, c.Binding.LinkName, c.Binding.Chain = netip.PrefixFrom(netip.AddrFrom16(a), 128), []byte(id), nil
	return c
}

// onLinks counts the bindings in force on each link, by its first prefix.
func onLinks(f *FSM) map[string]int {
	v := f.View()
	defer v.Release()
	out := map[string]int{}
	var c binding.Client
	for cursor := v.Select(binding.Query{By: binding.ByEverything}); cursor.Next(&c); {
		for _, e := range c.Entries {
			if e.State == binding.Active {
				out[v.LinkPrefixes(c.Link)[0].String()]++
			}
		}
	}
	return out
}

// TestSubnetsNumberedAgain states the links of a source again, with other names for them, while its leases keep the old names. All
// stay where they were, those of a deleted subnet too, and nothing moves away and back meanwhile.
func TestSubnetsNumberedAgain(t *testing.T) {
	subnet := func(id int, letter string) Change {
		c := defineLink(fmt.Sprint("subnet ", id), "2001:db8:"+letter+"::/64", fmt.Sprint(id))
		c.Link.Relays, c.Link.Complete = nil, true
		c.Link.Pools = []netip.Prefix{netip.MustParsePrefix("2001:db8:8000:" + letter + "00::/56")}
		return c
	}
	delegated := func(n int, prefix, id, relay string) Change {
		c := leased(n, "2001:db8::/64", id)
		c.Binding.Kind, c.Binding.Prefix = binding.PD, netip.MustParsePrefix(prefix)
		if relay != "" {
			c.Binding.Chain = binding.AppendChain(nil, netip.Addr{}, []binding.Level{{Link: netip.MustParseAddr(relay), Peer: netip.MustParseAddr("fe80::1")}})
		}
		return c
	}
	for name, again := range map[string][]Change{
		"the first deleted":     {subnet(1, "b"), subnet(2, "c")},
		"one put in front":      {subnet(1, "d"), subnet(2, "a"), subnet(3, "b"), subnet(4, "c")},
		"the other way round":   {subnet(1, "c"), subnet(2, "b"), subnet(3, "a")},
		"ids that are all gone": {subnet(11, "a"), subnet(12, "b"), subnet(13, "c")},
	} {
		b, f := newLog(t), newFSM(t)
		s := Session{Source: "kea", Epoch: 1}
		next := func() Session { s.Sequence++; return s }
		apply(t, f, b.changes(next(), subnet(1, "a"), subnet(2, "b"), subnet(3, "c"),
			leased(1, "2001:db8:a::/64", "1"), leased(2, "2001:db8:b::/64", "2"), leased(3, "2001:db8:c::/64", "3"),
			delegated(4, "2001:db8:9000::/56", "1", "2001:db8:a::1"), delegated(5, "2001:db8:9000:100::/56", "2", "2001:db8:b::1"),
			delegated(6, "2001:db8:8000:b01::/64", "2", ""), delegated(7, "2001:db8:8000:c01::/64", "3", "")))
		before, change := onLinks(f), f.store.Load().Change()
		apply(t, f, b.add(AppendStatementBegin(nil, next(), store.Statement{Links: true})))
		for _, link := range again {
			apply(t, f, b.changes(next(), link))
		}
		apply(t, f, b.end(next()))
		for apply(t, f, b.tick(100)).More {
		}
		if now := onLinks(f); fmt.Sprint(now) != fmt.Sprint(before) || f.store.Load().Change() != change {
			t.Errorf("%s: leases are on %v, want %v and no change", name, now, before)
		}
	}
}
