package table

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/protocol/requestor"
)

// world is a DHCP server's leases and a router's kernel.
type world struct {
	rig
	leases     map[netip.Prefix]customer
	interfaces []Interface // that of link n is at index n-1
	kernel     map[netip.Prefix]Route
	saved      []*Lease
	current    bool // the table has had every change

	atStart map[netip.Prefix]Route // the kernel's routes at the last restart
	unseen  map[int]bool           // links whose interface has been down since then
}

type customer struct{ id, link, peer int }

func (c customer) report(p netip.Prefix, valid uint32) *requestor.Client {
	return client(fmt.Sprint(c.id), p.String(), valid, fmt.Sprintf("2001:db8:%d::1 fe80::%d", c.link, c.peer))
}

// right computes the routes from the leases alone. Link 3 is another router's.
func (w *world) right() map[netip.Prefix]Route {
	out := map[netip.Prefix]Route{}
	for p, c := range w.leases {
		if c.link <= len(w.interfaces) && w.interfaces[c.link-1].Up {
			out[p] = Route{p, netip.MustParseAddr(fmt.Sprintf("fe80::%d", c.peer)), w.interfaces[c.link-1].Index, 1139, false}
		}
	}
	return out
}

func (w *world) readKernel() {
	w.SetRoutes(slices.Collect(maps.Values(w.kernel)))
	w.SetInterfaces(w.interfaces)
}

func (w *world) change(t *rapid.T) {
	p := netip.MustParsePrefix(fmt.Sprintf("2001:db8:%d000::/56", rapid.IntRange(1, 4).Draw(t, "prefix")))
	c := customer{rapid.IntRange(1, 2).Draw(t, "client"), rapid.IntRange(1, 3).Draw(t, "link"), rapid.IntRange(1, 2).Draw(t, "peer")}
	valid := uint32(60)
	if old, ok := w.leases[p]; ok && rapid.Bool().Draw(t, "ends") {
		c, valid = old, 0
		delete(w.leases, p)
	} else {
		w.leases[p] = c
	}
	if w.current {
		w.apply(subscription, c.report(p, valid))
	}
}

func (w *world) flap(t *rapid.T) {
	n := rapid.IntRange(0, 1).Draw(t, "interface")
	i := &w.interfaces[n]
	maps.DeleteFunc(w.kernel, func(_ netip.Prefix, r Route) bool { return r.Index == i.Index })
	if i.Up {
		i.Up, i.Addresses = false, nil
	} else {
		delete(w.unseen, n+1)
		*i = iface(i.Index+2*rapid.IntRange(0, 1).Draw(t, "renumbered"), i.Name, fmt.Sprintf("2001:db8:%d::1/64", n+1))
	}
	w.readKernel()
	w.current = w.current && !w.HasNewLinks()
}

// notify tells the table of one interface that goes down and up, as the kernel's notifications do.
func (w *world) notify(t *rapid.T) {
	if i := rapid.SampledFrom(w.interfaces).Draw(t, "interface"); i.Up {
		maps.DeleteFunc(w.kernel, func(_ netip.Prefix, r Route) bool { return r.Index == i.Index })
		if rapid.Bool().Draw(t, "seen down") {
			w.Update(Update{Interfaces: []Interface{{Index: i.Index, Name: i.Name}}})
			w.Plan()
		}
		w.Update(Update{WentDown: []int{i.Index}, Interfaces: []Interface{i}})
	}
}

func (w *world) ask(*rapid.T) {
	answers := map[string][]*requestor.Client{link1: nil, link2: nil}
	for p, c := range w.leases {
		link := fmt.Sprintf("2001:db8:%d::/64", c.link)
		answers[link] = append(answers[link], c.report(p, 60))
	}
	answers[link1] = append(answers[link1], client("only an address", "", 60, "2001:db8:1::a")) // an empty answer removes nothing
	answers[link2] = append(answers[link2], client("only an address", "", 60, "2001:db8:2::a"))
	w.round(true, answers)
	w.current = true
}

func (w *world) save(*rapid.T) {
	w.saved = nil
	for _, l := range w.Leases() {
		w.saved = append(w.saved, &Lease{Prefix: l.Prefix, DUID: l.DUID, Link: l.Link, Levels: l.Levels, Until: l.Until})
	}
}

func (w *world) restart(t *rapid.T) {
	w.rig, w.current = newRig(w.t, Config{}, nil), false
	w.atStart, w.unseen = maps.Clone(w.kernel), map[int]bool{1: !w.interfaces[0].Up, 2: !w.interfaces[1].Up}
	w.readKernel()
	if rapid.Bool().Draw(t, "state file") {
		w.Restore(w.saved, epoch())
	} else {
		w.Restore(nil, epoch())
	}
}

func (w *world) install(t *rapid.T) {
	right := w.right()
	changes, _ := w.Plan()
	for _, c := range changes {
		p := c.New.Prefix
		if c.Old != (Route{}) {
			p = c.Old.Prefix
		}
		if w.kernel[p] != c.Old || c.Old != (Route{}) && c.Old == right[p] {
			t.Fatalf("%v, but the kernel has %v, and %v is right", c, w.kernel[p], right[p])
		}
		if w.kernel[p] = c.New; c.New == (Route{}) {
			delete(w.kernel, p)
		}
	}
	// A link that the table has never seen on an interface may be a former link of any interface: see TestRenumberedLinkKeepsItsRoutes.
	// So the route from before the start may stay, if it leads to the customer's own address and is reported as a problem.
	for p, c := range w.leases {
		if r := w.atStart[p]; w.unseen[c.link] && r.Via.String() == fmt.Sprintf("fe80::%d", c.peer) && w.problems[p].route == r {
			right[p] = r
		}
	}
	if w.current && !maps.Equal(w.kernel, right) {
		t.Fatalf("the kernel has %v, want %v", w.kernel, right)
	}
}

// Whatever happens, a route that is right is never touched, and the kernel has the right routes whenever the table has had every change.
func TestRoutesFollowLeases(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		w := &world{leases: map[netip.Prefix]customer{}, interfaces: usual()[1:], kernel: map[netip.Prefix]Route{}}
		w.rig = newRig(t, Config{}, w.interfaces)
		rt.Repeat(map[string]func(*rapid.T){
			"change": w.change, "another change": w.change, "flap": w.flap, "notify": w.notify, "ask": w.ask, "restart": w.restart,
			"save":         w.save,
			"servers gone": func(*rapid.T) { w.current = false },
			"flush":        func(*rapid.T) { clear(w.kernel); w.readKernel() },
			"":             w.install,
		})
	})
}
