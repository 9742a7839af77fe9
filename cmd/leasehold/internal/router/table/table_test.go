package table

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

const (
	p1, p2       = "2001:db8:1000::/56", "2001:db8:2000::/56"
	link1, link2 = "2001:db8:1::/64", "2001:db8:2::/64"
	subscription = ""
)

func epoch() time.Time { return time.Unix(1e9, 0) }

func iface(index int, name string, addresses ...string) Interface {
	i := Interface{Index: index, Name: name, Up: true}
	for _, a := range addresses {
		i.Addresses = append(i.Addresses, netip.MustParsePrefix(a))
	}
	return i
}

func usual() []Interface {
	return []Interface{iface(1, "core", "2001:db8:ff::2/64"), iface(2, "cust1", "2001:db8:1::1/64"), iface(3, "cust2", "2001:db8:2::1/64")}
}

// client has a prefix. Each of via is its address, or a level of relay data: "LINK PEER" or "LINK PEER INTERFACE-ID", the outermost first.
func client(duid, prefix string, valid uint32, via ...string) *requestor.Client {
	c := &requestor.Client{DUID: []byte(duid)}
	if prefix != "" {
		c.Prefixes = []requestor.Prefix{{Prefix: netip.MustParsePrefix(prefix), Valid: valid}}
	}
	for _, v := range via {
		f := strings.Split(v, " ")
		if len(f) == 1 {
			c.Addresses = append(c.Addresses, requestor.Address{Address: netip.MustParseAddr(v), Valid: valid})
			continue
		}
		l := requestor.Level{Link: netip.MustParseAddr(f[0]), Peer: netip.MustParseAddr(f[1])}
		if len(f) > 2 {
			l.Options = []requestor.Option{{Code: dhcpv6.OptionInterfaceID, Data: []byte(f[2])}}
		}
		c.HasRelay, c.Relay.Levels = true, append(c.Relay.Levels, l)
	}
	return c
}

type rig struct {
	*Table
	t *testing.T
}

func newRig(t *testing.T, c Config, interfaces []Interface) rig {
	if c.Metric = 1139; c.Interfaces == nil {
		c.Interfaces = []string{"*"}
	}
	r := rig{New(c), t}
	r.SetInterfaces(interfaces)
	return r
}

func (r rig) SetInterfaces(all []Interface) { r.Update(Update{All: true, Interfaces: all}) }

func (r rig) apply(asked string, clients ...*requestor.Client) {
	link, _ := netip.ParsePrefix(asked) // zero for a subscription
	for _, c := range clients {
		r.Apply(c, link, epoch())
	}
}

// reply passes a DHCP exchange to the table, and returns the result of NoteExchange. The client's message arrived on the interface with the index "from", and
// the server's reply on the interface with the index "server".
func (r rig) reply(duid, prefix string, from, server int, at time.Time, via ...string) bool {
	return r.NoteExchange(&Exchange{DUID: []byte(duid), Prefixes: []netip.Prefix{netip.MustParsePrefix(prefix)},
		Levels: levelsOf(client(duid, "", 0, via...)), Client: from, Server: server, Asked: at, Answered: at})
}

// restart simulates a restart of the service. It returns a new table, restored from the data that a state file would keep.
func (r rig) restart(interfaces []Interface, kernel []Route, now time.Time) rig {
	var saved []*Lease
	file, err := json.Marshal(r.State())
	errtest.Must(r.t, errors.Join(err, json.Unmarshal(file, &saved)))
	next := newRig(r.t, r.config, interfaces)
	next.SetRoutes(kernel)
	next.RestoreReplies(saved)
	next.Restore(saved, now)
	return next
}

// round answers the links that are named; the server does not know the others.
func (r rig) round(complete bool, answers map[string][]*requestor.Client) {
	for _, link := range r.BeginRound() {
		if clients, ok := answers[link.Masked().String()]; ok {
			r.Asking(link)
			r.apply(link.Masked().String(), clients...)
			r.Answered(link)
		}
	}
	r.EndRound(complete, epoch())
}

func (r rig) plan() (lines []string) {
	changes, unplaced := r.Plan()
	for _, c := range changes {
		switch {
		case c.New == Route{}:
			lines = append(lines, "remove "+c.Old.Prefix.String())
		case c.Old == Route{}:
			lines = append(lines, fmt.Sprintf("add %v %v %d", c.New.Prefix, c.New.Via, c.New.Index))
		default:
			lines = append(lines, fmt.Sprintf("change %v %v %d", c.New.Prefix, c.New.Via, c.New.Index))
		}
	}
	for _, u := range unplaced {
		if u.Kept == (Route{}) {
			lines = append(lines, "unplaced: "+u.Reason)
		} else {
			lines = append(lines, "kept: "+u.Reason)
		}
	}
	return lines
}

func (r rig) want(when string, lines ...string) {
	r.t.Helper()
	if d := cmp.Diff(lines, r.plan()); d != "" {
		r.t.Errorf("%s (-want +got):\n%s", when, d)
	}
}

func TestPlace(t *testing.T) {
	shared := []Interface{iface(2, "cust1", "2001:db8:1::1/64"), iface(3, "cust2", "2001:db8:1::1/64")}
	fixed := Config{IDs: map[string]string{"a": "cust1", "b": "cust2"}}
	further := func(name string) Config {
		return Config{Further: []FurtherLink{{netip.MustParsePrefix("2001:db8:3::/64"), name}}}
	}
	for _, tc := range []struct {
		name       string
		config     Config
		interfaces []Interface
		via        []string
		want       string // the route, or a part of the reason
	}{
		{"by link-address", Config{}, usual(), []string{"2001:db8:2::1 fe80::a"}, "fe80::a 3"},
		{"an Interface-Id is not believed", Config{}, usual(), []string{"2001:db8:2::1 fe80::a \x02\x00\x00\x00"}, "fe80::a 3"},
		{"by the other router of a pair", Config{IDs: map[string]string{"a": "cust1"}}, usual(), []string{"2001:db8:2::2 fe80::a a"}, "fe80::a 3"},
		{"a relay before this router's", Config{}, usual(), []string{"2001:db8:ff::1 2001:db8:ff::2", "2001:db8:1::1 fe80::a"}, "fe80::a 2"},
		{"a relay behind this router's", further(""), usual(), []string{"2001:db8:1::1 fe80::b", "2001:db8:3::1 fe80::a"}, "fe80::b 2"},
		{"without link-address, by the peer", further(""), usual(), []string{":: 2001:db8:2::b", "2001:db8:3::1 fe80::a"}, "2001:db8:2::b 3"},
		{"without link-address, as configured", further("cust2"), usual(), []string{":: fe80::b", "2001:db8:3::1 fe80::a"}, "fe80::b 3"},
		{"without link-address", further(""), usual(), []string{":: fe80::b", "2001:db8:3::1 fe80::a"}, "name one that exists in further_links"},
		{"by the client's address", Config{}, usual(), []string{"2001:db8:2::a"}, "2001:db8:2::a 3"},
		{"without relay data or address", Config{}, usual(), nil, "store-extended-info"},
		{"another router's link", Config{}, usual(), []string{"2001:db8:9::1 fe80::a"}, "no interface is on the link of 2001:db8:9::1"},
		{"a customer names another interface", Config{}, usual(), []string{"2001:db8:1::1 fe80::a", "2001:db8:2::1 fe80::b"}, "neither on that interface"},
		{"a customer names a further link", further("cust2"), usual(), []string{"2001:db8:1::1 fe80::a", "2001:db8:3::1 fe80::b"}, "neither on that interface"},
		{"a customer names its own link", Config{}, usual(), []string{"2001:db8:1::1 fe80::a", "2001:db8:1::1 fe80::b"}, "fe80::a 2"},
		{"another router's customer names this router", Config{}, usual(), []string{"2001:db8:9::1 fe80::a", "2001:db8:1::1 fe80::b"}, "no interface is on"},
		{"two relays before this router's", Config{Upstream: 2}, usual(), []string{":: 2001:db8:fe::1", ":: fe80::7", "2001:db8:1::1 fe80::a"}, "fe80::a 2"},
		{"a customer sends from the gateway's address", Config{Interfaces: []string{"cust*"}}, usual(), []string{":: 2001:db8:1::1", "2001:db8:2::1 fe80::b"}, "neither on"},
		{"a relay before this router's, by the uplink", Config{Interfaces: []string{"cust*"}}, usual(), []string{":: 2001:db8:ff::2", "2001:db8:2::1 fe80::b"}, "fe80::b 3"},
		{"the partner names an interface that has left the link", Config{IDsAreNames: true}, usual(), []string{"2001:db8:2::2 fe80::a cust1"}, "is not on the link"},
		{"a shared address, names, and no Interface-Id", Config{IDsAreNames: true}, shared, []string{"2001:db8:1::1 fe80::a"}, "it has no Interface-Id"},
		{"an LDRA", Config{}, usual(), []string{"2001:db8:1::1 fe80::a", ":: fe80::a port"}, "fe80::a 2"},
		{"a shared address, by the partner", Config{IDsAreNames: true}, shared, []string{"2001:db8:1::2 fe80::a cust2"}, "fe80::a 3"},
		{"the partner names an interface that comes later", Config{IDsAreNames: true}, shared[:1], []string{"2001:db8:1::2 fe80::a cust2"}, "not there"},
		{"a pattern that negates", Config{Interfaces: []string{"cust[!1]"}}, shared, []string{"2001:db8:1::1 fe80::a"}, "fe80::a 3"},
		{"no peer", Config{}, usual(), []string{"2001:db8:1::1 ::"}, "is no next hop"},
		{"a shared address", Config{}, shared, []string{"2001:db8:1::1 fe80::a b"}, "cust1 and cust2 are both"},
		{"a shared address, fixed", fixed, shared, []string{"2001:db8:1::1 fe80::a b"}, "fe80::a 3"},
		{"a shared address, names", Config{IDsAreNames: true}, shared, []string{"2001:db8:1::1 fe80::a cust2"}, "fe80::a 3"},
		{"its interface is not there yet", fixed, shared[:1], []string{"2001:db8:1::1 fe80::a b"}, `means interface "cust2"`},
		{"its interface is not listed", fixed, shared[:1], []string{"2001:db8:1::1 fe80::a c"}, "is not in interface_ids.fixed"},
	} {
		r := newRig(t, tc.config, tc.interfaces)
		r.apply(link1, client("a", p1, 60, tc.via...))
		if got := r.plan(); len(got) != 1 || got[0] != "add "+p1+" "+tc.want && !(strings.HasPrefix(got[0], "unplaced") && strings.Contains(got[0], tc.want)) {
			t.Errorf("%s: %q, want %q", tc.name, got, tc.want)
		}
	}
}

func TestWrongPrefixesGetNoRoute(t *testing.T) {
	for _, p := range []string{"::/0", "2000::/3", "fe80::/64", "ff02::/16", "::ffff:0:0/96"} {
		r := newRig(t, Config{}, usual())
		r.apply(link1, client("a", p, 60, "2001:db8:1::1 fe80::a"))
		r.want(p, "unplaced: this is no prefix that can be delegated")
	}
}

func TestPrefixesThatCoverTheRouterGetNoRoute(t *testing.T) {
	for p, want := range map[string]string{
		"2001:db8:2::/65":   "unplaced: it overlaps 2001:db8:2::/64, the link of another interface",
		"2001:db8:ff::/48":  "unplaced: it overlaps 2001:db8:ff::/64, the link of another interface",
		"2001:db8:547::/48": "unplaced: it contains the address of the server 2001:db8:547::1",
		"2001:db8:1::/48":   "add 2001:db8:1::/48 fe80::a 2", // RFC 6603
	} {
		r := newRig(t, Config{}, usual())
		r.AddServer(netip.MustParseAddr("2001:db8:547::1"))
		r.apply(link1, client("a", p, 60, "2001:db8:1::1 fe80::a"))
		r.want(p, want)
	}
}

func TestClientInSeveralMessages(t *testing.T) {
	r := newRig(t, Config{}, usual())
	r.apply(link1, client("a", p1, 60, "2001:db8:1::a"), client("a", p2, 60))
	r.want("only the first has the address", "add "+p1+" 2001:db8:1::a 2", "add "+p2+" 2001:db8:1::a 2")
}

func TestChanges(t *testing.T) {
	r := newRig(t, Config{Unreachable: []netip.Prefix{netip.MustParsePrefix("2001:db8:1000::/36")}}, usual())
	r.want("the pool", "add 2001:db8:1000::/36 invalid IP 0")
	r.apply(subscription, client("a", p1, 60, "2001:db8:1::1 fe80::a"), client("x", p2, 60, "2001:db8:9::1 fe80::f"))
	r.want("only this router's customer", "add "+p1+" fe80::a 2")
	r.apply(subscription, client("a", p1, 90))
	r.Expire(epoch().Add(80 * time.Second))
	r.want("a renewal that passed the relay by")
	r.apply(subscription, client("b", p1, 60, "2001:db8:2::1 fe80::b"), client("a", p1, 0, "2001:db8:1::1 fe80::a"))
	r.want("another client, and the former one's end too late", "change "+p1+" fe80::b 3")
	r.apply(subscription, client("b", p1, 60, "2001:db8:9::1 fe80::b"))
	r.want("moved to another router", "remove "+p1)
	r.apply(subscription, client("a", p1, 60, "2001:db8:1::a"))
	r.want("by its address", "add "+p1+" 2001:db8:1::a 2")
	r.apply(subscription, client("b", "", 60, "2001:db8:1::a"))
	if got := r.plan(); len(got) != 2 || got[0] != "remove "+p1 {
		t.Errorf("its address has gone to another client: %q", got)
	}
}

func TestOnlyCompleteAnswersRemove(t *testing.T) {
	r := newRig(t, Config{}, usual())
	a, b := client("a", p1, 60, "2001:db8:1::1 fe80::a"), client("b", p2, 60, "2001:db8:2::1 fe80::b")
	r.round(true, map[string][]*requestor.Client{link1: {a}, link2: {b}})
	r.plan()
	r.round(true, nil)
	r.want("links that the server does not know")
	r.round(true, map[string][]*requestor.Client{link1: {{DUID: []byte("a"), Unreadable: true}}})
	r.want("a client that cannot be read")
	r.round(true, map[string][]*requestor.Client{link1: nil, link2: {b, client("a", p1, 60, "2001:db8:2::1 fe80::a")}})
	r.want("a move", "change "+p1+" fe80::a 3")
	r.round(false, map[string][]*requestor.Client{link2: {b}})
	r.want("a complete answer without it", "remove "+p1)
}

func TestLinksDownAndUp(t *testing.T) {
	up := []Interface{iface(2, "cust1", "2001:db8:1::1/64"), iface(3, "cust2", "2001:db8:1::1/64")}
	r := newRig(t, Config{}, up)
	r.apply(link1, client("a", p1, 60, "2001:db8:1::1 fe80::a"))
	r.plan()
	r.SetInterfaces([]Interface{{Index: 2, Name: "cust1"}, up[1]})
	r.want("one of two interfaces with one address is down")
	r.SetInterfaces(up[:1])
	r.want("the other is deleted", "add "+p1+" fe80::a 2")
	r.SetRoutes(nil)
	r.SetInterfaces(nil)
	r.round(true, nil)
	r.want("no interface", "unplaced: no interface is on the link of 2001:db8:1::1")
	r.SetInterfaces([]Interface{iface(7, "cust1", "2001:db8:1::1/64")})
	r.want("numbered anew", "add "+p1+" fe80::a 7")
	r.SetInterfaces([]Interface{iface(7, "cust1"), iface(8, "cust2", "2001:db8:1::1/64")})
	r.want("the address has moved", "change "+p1+" fe80::a 8")
	r.SetInterfaces([]Interface{iface(7, "cust1", "2001:db8:1::1/64"), iface(8, "cust2", "2001:db8:1::1/64")})
	r.SetInterfaces([]Interface{iface(7, "cust1", "2001:db8:1::1/64"), iface(8, "cust2")})
	r.want("it has moved back, and was added first", "change "+p1+" fe80::a 7")
	r.SetInterfaces([]Interface{iface(7, "cust1"), iface(8, "cust2")})
	r.want("it is missing for a moment")
}

func TestOldStateFileChangesNoRouteWhenItsLinkComesUp(t *testing.T) {
	before := newRig(t, Config{}, usual())
	first := client("a", p1, 60, "2001:db8:1::1 fe80::a")
	before.apply(link1, first)
	saved := before.Leases()
	before.apply(link2, client("a", p1, 60, "2001:db8:2::1 fe80::a"))
	before.plan()
	r := newRig(t, Config{}, []Interface{{Index: 2, Name: "cust1"}, usual()[2]})
	r.SetRoutes(slices.Collect(maps.Values(before.installed)))
	r.Restore(saved, epoch())
	r.want("the former link is down", "kept: no interface is on the link of 2001:db8:1::1")
	r.SetInterfaces(usual())
	r.want("it comes up")
	r.apply(link1, first)
	r.want("a server says that the customer is back", "change "+p1+" fe80::a 2")
}

func TestRestartChangesOnlyWhatDiffers(t *testing.T) {
	before := newRig(t, Config{}, usual())
	before.apply(link1, client("a", p1, 60, "2001:db8:1::1 fe80::a"))
	saved := before.Leases()
	moved, b := client("a", p1, 60, "2001:db8:2::1 fe80::a"), client("b", p2, 60, "2001:db8:2::1 fe80::b")
	before.apply(link2, moved, b)
	before.plan()
	for _, now := range []time.Time{epoch(), epoch().Add(time.Hour)} {
		r := newRig(t, Config{}, usual())
		r.SetRoutes(slices.Collect(maps.Values(before.installed)))
		r.Restore(saved, now)
		r.Expire(now)
		r.want("the kernel is newer than the state file")
		r.round(false, map[string][]*requestor.Client{link2: nil})
		r.round(true, map[string][]*requestor.Client{link1: nil})
		r.want("their link is not answered in a complete round", "kept: "+whyUnknown, "kept: "+whyUnknown)
		flawed := client("b", p2, 60)
		flawed.Flaw = errors.New("relay data")
		r.round(true, map[string][]*requestor.Client{link1: nil, link2: {moved, flawed}})
		r.want("relay data that cannot be read")
		r.round(true, map[string][]*requestor.Client{link1: nil, link2: {moved}})
		r.want("answered", "remove "+p2)
	}
}

// A route that cannot be changed must not go on leading to the former customer.
func TestRefusedChangeRemovesTheOldRoute(t *testing.T) {
	r := newRig(t, Config{}, usual())
	r.apply(subscription, client("a", p1, 60, "2001:db8:1::1 fe80::a"))
	r.plan()
	r.apply(subscription, client("b", p1, 60, "2001:db8:2::1 fe80::b"))
	changes, _ := r.Plan()
	r.Refused(changes[0], errors.New("no"))
	r.want("refused", "remove "+p1)
	r.SetRoutes(nil)
	r.want("the next try", "add "+p1+" fe80::b 3")
}
