package table

import (
	"testing"

	"github.com/leasehold/leasehold/protocol/requestor"
)

func TestAddressGetsARouteOnlyIfItsLinkDoesNotReachIt(t *testing.T) {
	const address, relayed = "2001:db8:1::a", "2001:db8:1::1 fe80::a cust1"
	r := newRig(t, Config{IDsAreNames: true, Interfaces: []string{"cust*"}}, usual())
	r.round(true, map[string][]*requestor.Client{link1: {client("a", "", 60, address, relayed)}})
	if r.want("an ordinary link"); len(r.Leases()) > 0 {
		t.Error("the address of an ordinary link is stored")
	}
	r.SetInterfaces(append(usual(), iface(4, "cust3", "2001:db8:1::1/64")))
	if links := r.TakeNewLinks(); len(links) != 1 {
		t.Errorf("a second interface is on the link, and %v are asked for", links)
	}
	r.apply(link1, client("a", "", 60, address, relayed))
	r.want("two interfaces", "add "+address+"/128 "+address+" 2")
	r.apply(subscription, client("b", "", 60, address, "2001:db8:1::1 fe80::b cust3"))
	r.want("the next customer", "change "+address+"/128 "+address+" 4")
	r.apply(subscription, client("b", "", 0, address))
	r.want("released", "remove "+address+"/128")
	r.apply(subscription, client("c", "", 60, "2001:db8:1::1", "2001:db8:ff::1", relayed), client("d", "", 60, "2001:db8:9::d", "2001:db8:9::1 fe80::d cust1"))
	r.want("the router's, the uplink's and another router's",
		"unplaced: it is an address of this router", "unplaced: it overlaps 2001:db8:ff::/64, the link of another interface")
}
