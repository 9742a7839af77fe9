package table

import (
	"net/netip"
	"testing"
	"time"

	"github.com/leasehold/leasehold/protocol/requestor"
)

func TestPartialAnswersOnlyFillGaps(t *testing.T) {
	r, elapsed := newRig(t, Config{}, usual()), uint32(0)
	aged := func(age uint32, duid, prefix string, valid uint32) *requestor.Client {
		c := client(duid, prefix, valid, "2001:db8:1::1 fe80::"+duid)
		c.HasBaseTime, c.BaseTime, c.LastTransaction = true, 1000+elapsed, age
		return c
	}
	partial := func(c *requestor.Client) {
		r.PartialAnswer(netip.MustParsePrefix(link1), expiryTime(elapsed, epoch()))(c)
	}
	partial(aged(50, "a", p1, 60))
	r.want("unknown", "add "+p1+" fe80::a 2")
	partial(aged(60, "b", p1, 60))
	partial(aged(60, "b", "2001:db8:1000::/60", 60))
	partial(aged(0, "a", p1, 0))
	nowhere := aged(0, "b", p1, 60)
	nowhere.HasRelay = false
	partial(nowhere)
	r.want("older, ended, or without a place")
	partial(aged(40, "b", p1, 60))
	r.want("newer", "change "+p1+" fe80::b 2")
	r.apply(subscription, aged(0, "b", p1, 0))
	r.want("released", "remove "+p1)
	elapsed = 100
	partial(aged(120, "b", p1, 60))
	r.want("renewed before the release")
	partial(aged(10, "b", p1, 60))
	r.want("leased after the release", "add "+p1+" fe80::b 2")
	r.round(true, map[string][]*requestor.Client{link1: nil})
	r.want("a complete answer lacks it", "remove "+p1)
}

func TestGraceIsOnlyForUnansweredLinks(t *testing.T) {
	r, now := newRig(t, Config{Grace: time.Hour}, usual()), expiryTime(70, epoch())
	r.apply(subscription, client("a", p1, 60, "2001:db8:1::1 fe80::a"), client("b", p2, 60, "2001:db8:2::1 fe80::b"))
	r.plan()
	if n := r.Expire(now, netip.MustParsePrefix(link1)); n != 1 || r.HasEnded(now) || !r.HasEnded(now.Add(time.Hour)) {
		t.Errorf("%d leases stay, want 1, for which a round is due only after the grace time", n)
	}
	r.want("one link is answered", "remove "+p2)
}

func TestAdoptedRouteReturnsWithANewInterface(t *testing.T) {
	r := newRig(t, Config{}, usual())
	r.SetRoutes([]Route{{Prefix: netip.MustParsePrefix(p1), Via: netip.MustParseAddr("fe80::a"), Index: 2, Metric: r.config.Metric}})
	r.Restore(nil, epoch())
	for _, duid := range []string{"b", "a"} {
		r.PartialAnswer(netip.MustParsePrefix(link1), epoch())(client(duid, p1, 60, "2001:db8:1::1 fe80::"+duid))
		r.want("a partial answer has client " + duid)
	}
	r.Update(Update{Removed: []int{2}, Interfaces: []Interface{iface(4, "cust1", "2001:db8:1::1/64")}})
	r.want("the interface is made anew", "add "+p1+" fe80::a 4")
}

func TestAdoptedRouteReturnsWithoutAnAnswer(t *testing.T) {
	r := newRig(t, Config{}, usual())
	r.SetRoutes([]Route{{Prefix: netip.MustParsePrefix(p1), Via: netip.MustParseAddr("fe80::a"), Index: 2, Metric: r.config.Metric}})
	r.Restore(nil, epoch())
	r.want("the start")
	session := iface(4, "cust1", "2001:db8:1::1/64")
	session.Session = true
	r.Update(Update{Removed: []int{2}, Interfaces: []Interface{session}})
	r.want("a session has the name")
	r.PartialAnswer(netip.MustParsePrefix(link2), epoch())(client("b", p1, 60, "2001:db8:2::1 fe80::b"))
	r.want("a partial answer has another port")
	r.Update(Update{Removed: []int{4}, Interfaces: []Interface{iface(5, "cust1", "2001:db8:9::1/64")}})
	r.want("another link has the name")
	r.Update(Update{Interfaces: []Interface{iface(5, "cust1", "2001:db8:1::1/64")}})
	r.want("the interface is made anew", "add "+p1+" fe80::a 5")
}

func TestAdoptedRouteWhenAnIndexIsUsedAgain(t *testing.T) {
	r := newRig(t, Config{}, usual())
	r.SetRoutes([]Route{{Prefix: netip.MustParsePrefix(p1), Via: netip.MustParseAddr("fe80::a"), Index: 2, Metric: r.config.Metric}})
	r.Restore(nil, epoch())
	r.want("the start")
	r.Update(Update{Removed: []int{2}, Interfaces: []Interface{iface(2, "cust1", "2001:db8:9::1/64")}})
	r.want("another link has the index")
	r.Update(Update{Removed: []int{2}})
	r.want("the interface is gone")
	r.Update(Update{Interfaces: []Interface{iface(2, "cust1", "2001:db8:1::1/64")}})
	r.want("its own link has the index", "add "+p1+" fe80::a 2")
}

func TestAdoptedRouteNeedsEveryAddress(t *testing.T) {
	const own, common = "2001:db8:1::1/64", "fd00::53/128"
	r := newRig(t, Config{}, []Interface{iface(2, "cust1", own, common)})
	r.SetRoutes([]Route{{Prefix: netip.MustParsePrefix(p1), Via: netip.MustParseAddr("fe80::a"), Index: 2, Metric: r.config.Metric}})
	r.Restore(nil, epoch())
	r.want("the start")
	r.Update(Update{Removed: []int{2}, Interfaces: []Interface{iface(4, "cust1", "2001:db8:9::1/64", common)}})
	r.want("another link has the name, and one of the addresses")
	r.Update(Update{Interfaces: []Interface{iface(4, "cust1", own, common)}})
	r.want("the interface has both addresses", "add "+p1+" fe80::a 4")
}

func TestAdoptedRouteFollowsItsLinkToAnotherName(t *testing.T) {
	const address = "2001:db8:1::1/64"
	one := []Interface{iface(2, "cust1", address)}
	for _, c := range []struct {
		name       string
		config     Config
		interfaces []Interface
		want       []string
	}{
		{"the link of one interface", Config{}, one, []string{"add " + p1 + " fe80::a 2"}},
		{"a shared link", Config{}, append(one, iface(3, "cust2", address)), nil},
		{"names tell the customers apart", Config{IDsAreNames: true}, one, nil},
	} {
		r := newRig(t, c.config, c.interfaces)
		r.SetRoutes([]Route{{Prefix: netip.MustParsePrefix(p1), Via: netip.MustParseAddr("fe80::a"), Index: 2, Metric: r.config.Metric}})
		r.Restore(nil, epoch())
		r.want("the start")
		r.Update(Update{Removed: []int{2}, Interfaces: []Interface{iface(2, "cust7", address)}})
		r.want(c.name, c.want...)
		r.set(iface(2, "cust7", "2001:db8:8::1/64"))
		r.Update(Update{Removed: []int{2}, Interfaces: []Interface{iface(2, "cust8", "2001:db8:9::1/64")}})
		r.want("another link has the index")
		r.set(iface(9, "cust9", address))
		r.want("another port has the address")
	}
}
