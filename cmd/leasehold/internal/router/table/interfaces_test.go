package table

import (
	"fmt"
	"net/netip"
	"testing"
	"time"
)

func (r rig) set(all ...Interface) { r.Update(Update{Interfaces: all}) }

func session(index int, name, peer string, appeared time.Time) Interface {
	i := iface(index, name, "2001:db8:1::1/128")
	if i.Session, i.PeerSince = true, appeared; peer != "" {
		i.Peers = []netip.Addr{netip.MustParseAddr(peer)}
	}
	return i
}

func TestNameGoesToTheNextCustomer(t *testing.T) {
	for peer, want := range map[string]string{
		"":        "unplaced: the kernel has no link-local peer address for ppp0, so the session may be another customer's",
		"fe80::b": "unplaced: the peer of ppp0 is fe80::b, not fe80::a",
		"fe80::a": "unplaced: its relay data fits ppp0, but may be from an earlier session",
	} {
		r := newRig(t, Config{IDsAreNames: true}, []Interface{session(2, "ppp0", "fe80::a", epoch())})
		r.apply(link1, client("a", p1, 600, "2001:db8:1::1 fe80::a ppp0"))
		r.want("the first session", "add "+p1+" fe80::a 2")
		r.Update(Update{Removed: []int{2}, Interfaces: []Interface{session(9, "ppp0", peer, epoch().Add(time.Minute))}})
		r.want("the next has the peer "+peer, want)
	}
}

func TestFirstInterfaceOfAnAddressDoesNotGetAllPrefixes(t *testing.T) {
	const none = "unplaced: several interfaces use the address 2001:db8:1::1, and no Interface-Id says which is meant (see interface_ids)"
	vlans := []Interface{iface(2, "cust1", "2001:db8:1::1/64"), iface(3, "cust2", "2001:db8:1::1/64")}
	a, b := client("a", p1, 60, "2001:db8:1::1 fe80::a 1"), client("b", p2, 60, "2001:db8:1::1 fe80::b 2")
	r := newRig(t, Config{}, vlans[:1])
	r.apply(link1, a, b)
	r.want("a relay may have renumbered an ordinary link", "add "+p1+" fe80::a 2", "add "+p2+" fe80::b 2")
	r.set(vlans[1])
	r.apply(link1, a, b)
	r.want("a second interface", "remove "+p1, "remove "+p2, none, none)
	r.restart(vlans[:1], nil, epoch()).want("early in the next start", none, none)
}

func TestTakeoverChangesNoRoute(t *testing.T) {
	r := newRig(t, Config{}, usual())
	r.apply(link1, client("a", p1, 60, "2001:db8:1::3 fe80::a"))
	r.plan()
	virtual := iface(9, "vrrp.7", "2001:db8:1::7/64")
	virtual.Parent = 2
	r.set(virtual)
	r.apply(subscription, client("b", p2, 60, "2001:db8:1::7 fe80::b"))
	r.want("as the master", "add "+p2+" fe80::b 2")
	r.Update(Update{Removed: []int{9}})
	r.want("as the backup")
}

func TestPrefixDoesNotGoToTheOtherPortOfItsLink(t *testing.T) {
	r := newRig(t, Config{}, []Interface{iface(2, "cust1", "2001:db8:1::1/64"), iface(3, "cust2", "2001:db8:1::2/64")})
	r.apply(link1, client("a", p1, 60, "2001:db8:1::1 fe80::a"), client("b", p2, 60, "2001:db8:1::2 fe80::b"))
	r.want("at first", "add "+p1+" fe80::a 2", "add "+p2+" fe80::b 3")
	r.Update(Update{Removed: []int{2}})
	r.want("its port is deleted", "unplaced: its interface no longer has the address 2001:db8:1::1, and several interfaces have used that link")
	saved := r.Leases()
	r = newRig(t, Config{}, []Interface{iface(3, "cust2", "2001:db8:1::2/64")})
	r.Restore(saved, epoch())
	if got := r.plan(); r.Counts().Installed != 1 {
		t.Errorf("after a restart: %q", got)
	}
	r.set(iface(9, "cust1"))
	r.want("its port is made anew")
	r.set(iface(9, "cust1", "2001:db8:1::1/64"))
	r.want("its port has the address again", "add "+p1+" fe80::a 9")
}

func TestPrefixGoesToThePortThatReplacesItsOwn(t *testing.T) {
	r := newRig(t, Config{}, usual())
	r.apply(link1, client("a", p1, 60, "2001:db8:1::1 fe80::a"))
	r.plan()
	r.set(iface(9, "cust9", "2001:db8:1::9/64"))
	r.Update(Update{Removed: []int{2}})
	r.want("only the new port is left", "add "+p1+" fe80::a 9")
}

func TestRenumberedLinkKeepsItsRoutes(t *testing.T) {
	const why = "no interface is on the link of 2001:db8:1::1"
	r := newRig(t, Config{}, usual())
	r.apply(link1, client("a", p1, 60, "2001:db8:1::1 fe80::a"), client("b", p2, 60, "2001:db8:1::1 fe80::b"))
	r.plan()
	r.set(iface(2, "cust1", "2001:db8:a::1/64"))
	r.want("renumbered", "kept: "+why, "kept: "+why)
	for _, saved := range [][]*Lease{nil, r.Leases()} {
		again := newRig(t, Config{}, []Interface{iface(2, "cust1", "2001:db8:a::1/64")})
		again.SetRoutes([]Route{r.installed[netip.MustParsePrefix(p1)]})
		again.Restore(saved, epoch())
		again.apply("2001:db8:a::/64", client("a", p1, 60, "2001:db8:1::1 fe80::a"))
		if got := again.plan(); got[0] != "kept: "+why {
			t.Errorf("after a restart with %d saved leases: %q", len(saved), got)
		}
	}
	r.apply(subscription, client("c", p2, 60, "2001:db8:1::1 fe80::b"))
	r.want("another customer", "remove "+p2, "unplaced: "+why)
	r.set(Interface{Index: 2, Name: "cust1"})
	r.want("down", "unplaced: "+why)
	r.set(iface(2, "cust1", "2001:db8:a::1/64"))
	r.want("up", "add "+p1+" fe80::a 2", "kept: "+why)
}

func TestRelayDataOfACustomerReplacesNoRoute(t *testing.T) {
	const why = "a relay behind cust1 names the link-address 2001:db8:2::5, which is neither on that interface nor in further_links for it"
	r := newRig(t, Config{}, usual())
	r.apply(link2, client("b", p1, 60, "2001:db8:2::1 fe80::b"))
	r.plan()
	r.apply(subscription, client("b", p1, 60, "2001:db8:1::1 fe80::a", "2001:db8:2::5 fe80::3"))
	r.want("with the DUID of another customer", "kept: "+why)
	r.apply(subscription, client("a", p1, 60, "2001:db8:1::1 fe80::a", "2001:db8:2::5 fe80::3"))
	r.want("the prefix is no longer that customer's", "remove "+p1, "unplaced: "+why)
}

// An interface that comes or goes makes the table look at its own prefixes alone, whether it has a link of its own or not.
func TestWorkOfAnInterfaceIsBounded(t *testing.T) {
	const sessions = 200
	for _, links := range []int{1, sessions} {
		r := newRig(t, Config{IDsAreNames: true}, nil)
		address := func(n int) string { return fmt.Sprintf("2001:db8:%x::1", n%links) }
		for n := 1; n <= sessions; n++ {
			r.apply(link1, client(fmt.Sprint(n), fmt.Sprintf("2001:db8:%x::/48", 0x8000+n), 60, fmt.Sprintf("%s fe80::%x vlan%d", address(n), n, n)))
		}
		r.plan()
		looked := 0
		for n := 1; n <= 2*sessions; n++ {
			if n <= sessions {
				r.set(iface(n, fmt.Sprint("vlan", n), address(n)+"/64"))
			} else {
				r.Update(Update{Removed: []int{n - sessions}})
			}
			looked += len(r.dirty)
			if r.plan(); r.Counts().Installed != min(n, 2*sessions-n) {
				t.Fatalf("%d links, step %d: %+v", links, n, r.Counts())
			}
		}
		if looked > 3*sessions {
			t.Errorf("%d links: looked at %d prefixes for %d changes", links, looked, 2*sessions)
		}
	}
}

func TestOldStateFileProvesNoMoveToARenumberedLink(t *testing.T) {
	before := newRig(t, Config{}, usual())
	before.apply(link1, client("a", p1, 60, "2001:db8:1::1 fe80::a"))
	saved, moved := before.Leases(), client("a", p1, 60, "2001:db8:2::1 fe80::a")
	before.apply(link2, moved)
	before.plan()
	r := newRig(t, Config{}, []Interface{{Index: 2, Name: "cust1"}, iface(3, "cust2", "2001:db8:a::1/64")})
	r.SetRoutes([]Route{before.installed[netip.MustParsePrefix(p1)]})
	r.Restore(saved, epoch())
	r.apply(link2, moved)
	r.want("the kernel had the move already", "kept: no interface is on the link of 2001:db8:2::1")
}

func TestNewInterfaceOnASharedLinkTakesNoRouteAway(t *testing.T) {
	const address = "2001:db8:1::1/64"
	r := newRig(t, Config{IDsAreNames: true}, []Interface{iface(2, "vlan2", address), iface(3, "vlan3", address)})
	r.apply(link1, client("a", p1, 60, "2001:db8:1::1 fe80::a vlan2"))
	r.plan()
	r.set(Interface{Index: 2, Name: "vlan2"})
	r.plan()
	r.set(iface(4, "vlan4", address), iface(2, "vlan2"))
	r.want("up, without its address", "add "+p1+" fe80::a 2")
}
