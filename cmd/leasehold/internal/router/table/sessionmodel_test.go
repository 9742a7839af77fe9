package table

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// pppWorld models a PPP router with four customers, and their leases at a Kea server.
type pppWorld struct {
	rig
	*rand.Rand
	clock     time.Time
	customers [4]dialer
	kernel    map[netip.Prefix]Route
	file      []byte
	running   bool // whether the service `leasehold routes` is running
	story     []string

	reads, keepsUnits bool // reads: the service sees the DHCP server's replies; keepsUnits: a PPP interface is reused for the next customer
	address           func(customer, unit int) string
}

type dialer struct {
	session   Interface // zero while it is away
	relayData string    // of its first Request, or of its last Renew
	asked     time.Time
	isDue     bool // the running service has seen a reply in this session, so it must install the route once it has the lease
}

func prefixOf(n int) netip.Prefix {
	return netip.MustParsePrefix(fmt.Sprintf("2001:db8:800%d::/56", n))
}

// TestNoPrefixGoesToAnotherCustomer lets customers with any link-local address dial in, ask, renew and hang up at random. Meanwhile the service
// restarts, the router reboots, and the leases come late.
func TestNoPrefixGoesToAnotherCustomer(t *testing.T) {
	common := func(_, _ int) string { return "2001:db8:1::1" }
	for name, tc := range map[string]struct {
		config  Config
		address func(customer, unit int) string
	}{
		"one address":                    {Config{}, common},
		"one address, and names":         {Config{IDsAreNames: true}, common},
		"an address for each interface":  {Config{}, func(_, unit int) string { return fmt.Sprint("2001:db8:1::1", unit) }},
		"an address for each subscriber": {Config{SubscriberAddresses: true}, func(n, _ int) string { return fmt.Sprint("2001:db8:1::1", n) }},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(400) {
				w := &pppWorld{Rand: rand.New(rand.NewPCG(seed, 0)), clock: epoch(), kernel: map[netip.Prefix]Route{}, address: tc.address}
				w.rig, w.reads, w.keepsUnits = newRig(t, tc.config, nil), seed%4 > 0, seed%3 == 0
				for step := 1; step <= 80; step++ {
					w.play(step)
				}
			}
		})
	}
}

func (w *pppWorld) play(step int) {
	w.clock = w.clock.Add(time.Duration(100+w.IntN(8000)) * time.Millisecond)
	n := w.IntN(len(w.customers))
	c, action := &w.customers[n], []string{"hang up", "ask", "ask", "renew", "answer", "answer", "save", "stop", "reboot"}[w.IntN(9)]
	switch {
	case !w.running && w.IntN(3) == 0:
		action = "start"
		w.start()
	case action == "answer" && w.running:
		w.answer()
	case action == "save" && w.running:
		w.save()
	case action == "stop":
		w.running = false
	case action == "reboot" && w.IntN(3) == 0:
		for i := range w.customers {
			w.hangUp(&w.customers[i])
		}
		w.running = false
	case c.session.Index == 0:
		action = "dial"
		w.dial(n, step)
	case action == "hang up":
		w.hangUp(c)
	case action == "ask" || action == "renew":
		w.ask(n, action == "renew")
	}
	w.story = append(w.story, fmt.Sprintf("%v: %s (%d: %s %v)", w.clock.Sub(epoch()), action, n, c.session.Name, c.session.Peers))
	w.install()
}

func (w *pppWorld) dial(n, step int) {
	unit := 0
	for slices.ContainsFunc(w.customers[:], func(c dialer) bool { return c.session.Name == fmt.Sprint("ppp", unit) }) {
		unit++
	}
	if w.keepsUnits {
		step = unit + 1
	}
	i := session(step, fmt.Sprint("ppp", unit), fmt.Sprint("fe80::", 2+w.IntN(2)), w.clock)
	i.Addresses = []netip.Prefix{netip.MustParsePrefix(w.address(n, unit) + "/128")}
	w.customers[n].session = i
	w.set(i)
}

func (w *pppWorld) hangUp(c *dialer) {
	maps.DeleteFunc(w.kernel, func(_ netip.Prefix, r Route) bool { return r.Index == c.session.Index })
	if w.keepsUnits {
		w.set(Interface{Index: c.session.Index, Name: c.session.Name, Session: true})
	} else {
		w.Update(Update{Removed: []int{c.session.Index}})
	}
	c.session, c.isDue = Interface{}, false
}

func (w *pppWorld) ask(n int, renews bool) {
	c := &w.customers[n]
	present := fmt.Sprintf("%v %v %s", c.session.Addresses[0].Addr(), c.session.Peers[0], c.session.Name)
	if c.asked = w.clock; renews || c.relayData == "" {
		c.relayData = present
	}
	if w.running && w.reads {
		c.isDue = w.reply(fmt.Sprint(n), prefixOf(n).String(), c.session.Index, 999, w.clock, present)
	}
}

// answer plays one round of queries, in which each link is answered with the leases of all customers.
func (w *pppWorld) answer() {
	for _, link := range w.BeginRound() {
		for n, c := range w.customers {
			if c.relayData != "" {
				lease := client(fmt.Sprint(n), prefixOf(n).String(), 3600, c.relayData)
				lease.LastTransaction = uint32(w.clock.Sub(c.asked) / time.Second)
				w.Apply(lease, link.Masked(), w.clock)
			}
		}
		w.Answered(link)
	}
}

func (w *pppWorld) save() {
	var err error
	w.file, err = json.Marshal(w.State())
	errtest.Must(w.t, err)
}

func (w *pppWorld) start() {
	w.rig, w.running = newRig(w.t, w.config, nil), true
	w.now = func() time.Time { return w.clock }
	for i, c := range w.customers {
		if w.customers[i].isDue = false; c.session.Index != 0 {
			w.set(c.session)
		}
	}
	var saved []*Lease
	if w.file != nil && w.IntN(3) > 0 {
		errtest.Must(w.t, json.Unmarshal(w.file, &saved))
	}
	w.SetRoutes(slices.Collect(maps.Values(w.kernel)))
	w.RestoreReplies(saved)
	w.Restore(saved, w.clock)
}

// install applies the planned changes to the modelled kernel. It fails the test if a route leads to the wrong session, or if a required route is missing.
func (w *pppWorld) install() {
	if !w.running {
		return
	}
	changes, _ := w.Plan()
	for _, c := range changes {
		if delete(w.kernel, c.Old.Prefix); c.New != (Route{}) {
			w.kernel[c.New.Prefix] = c.New
		}
	}
	for n, c := range w.customers {
		route, hasRoute := w.kernel[prefixOf(n)]
		isDue := c.isDue && w.Has(prefixOf(n), fmt.Append(nil, n))
		if (hasRoute || isDue) && route.Index != c.session.Index {
			w.t.Fatalf("the prefix of %d leads to %q, want %q; reads %v, after:\n%s", n, w.InterfaceName(route.Index), c.session.Name, w.reads, strings.Join(w.story, "\n"))
		}
	}
}
