package systemtest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/randtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// routesHistory checks the router's table after each step, and each change on the way.
type routesHistory struct {
	*routesRig
	monitor *routeMonitor
	last    routeTable // after the last step
	steps   int
	polling bool
}

// Customers 1 to 9 have steps of their own. The witness is on cust1.
const (
	routesWitness = 10
	routesCrowd   = 100 // the first number of 200 customers
	twoHours      = 7200
)

// TestRoutesHistory: whatever happens to leases, links, the servers and the command, the router's table follows the leases, and no
// route is missing for a moment that was needed before and after.
func TestRoutesHistory(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	for name, config := range map[string]string{"subscribed": "", "polling": "active: false\npoll_interval: 1s\n"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ids := fmt.Sprintf("interface_ids: {fixed: [{interface: cust3, hex: \"%x\"}, {interface: cust4, hex: \"%x\"}]}\n", "cust3", "cust4")
			h := &routesHistory{routesRig: newRoutesRig(t, ids+config+"grace: 2s\n"), polling: config != ""}
			h.monitor = h.routesRig.monitor()
			h.step("the start", func() {
				all := []string{customerLease(1, "cust1", 1, twoHours), customerLease(2, "cust2", 2, twoHours), customerLease(3, "cust3", 3, twoHours)}
				for n := range 200 {
					all = append(all, customerLease(routesCrowd+n, fmt.Sprint("cust", 1+n%4), routesCrowd+n, twoHours))
				}
				h.push(all...)
				h.start()
			})
			if len(h.last) != 204 {
				t.Fatalf("%d routes, want 204", len(h.last))
			}
			h.leases()
			h.links()
			h.kills()
			h.outage()
		})
	}
}

// step does something, and waits until the table is right. Routes that are there before and after must not have been removed, unless they
// are excused, and those that are the same must not have been touched.
func (h *routesHistory) step(what string, do func(), excused ...string) {
	h.t.Helper()
	do()
	if !h.polling { // the later change must not be what makes the command act
		h.await(what, h.wanted)
	}
	// That the table is right may mean that the command has not yet acted. It has when it has seen a later change.
	h.steps++
	h.push(customerLease(routesWitness, "cust1", 0x1000+h.steps, twoHours))
	h.check(what, h.await(what+", and a later change", h.wanted), excused...)
}

// local is a step on the router alone. It does not wait for a poll: a wrong change that comes late fails the next step.
func (h *routesHistory) local(what string, do func(), excused ...string) {
	h.t.Helper()
	if !h.polling {
		h.step(what, do, excused...)
		return
	}
	do()
	h.check(what, h.await(what, h.wanted), excused...)
}

func (h *routesHistory) check(what string, now routeTable, excused ...string) {
	h.t.Helper()
	changes := h.monitor.changes()
	for prefix, route := range now {
		before, lines := h.last[prefix], changes[prefix]
		removed := slices.ContainsFunc(lines, func(l string) bool { return strings.HasPrefix(l, "Deleted") })
		switch {
		case slices.Contains(excused, prefix):
		case before != route && len(lines) == 0:
			h.t.Errorf("%s: ip monitor has missed the change of %s", what, prefix)
		case before != "" && removed, before == route && len(lines) > 0:
			h.t.Errorf("%s: %s was %q and is %q; in between:\n%s", what, prefix, before, route, strings.Join(lines, ""))
		}
	}
	h.last = now
}

func (h *routesHistory) pushes(what string, lines ...string) {
	h.t.Helper()
	h.step(what, func() { h.push(lines...) })
}

func (h *routesHistory) leases() {
	h.pushes("a new customer", customerLease(4, "cust4", 4, twoHours))
	h.pushes("a move to another link, and one on the same link", customerLease(1, "cust2", 1, twoHours), customerLease(3, "cust4", 3, twoHours))
	h.pushes("another link-local address", customerLease(2, "cust2", 0x22, twoHours))
	h.pushes("a release", customerRelease(4))

	// Customer 5 renews a short lease. That of customer 6 ends later than it would have.
	const short = 4
	var excused []string
	granted := time.Now()
	h.push(customerLease(5, "cust1", 5, short), customerLease(6, "cust1", 6, short+1))
	h.check("short leases", h.await("short leases", h.wanted))
	h.push(customerLease(5, "cust1", 5, twoHours))
	if time.Since(granted) > (short-1)*time.Second {
		h.t.Log("the machine is so slow that the lease may have run out before its renewal")
		excused = append(excused, customerPrefix(5))
	}
	h.step("a renewal, and an expiry", func() {
		clitest.Until(h.t, clitest.Deadline(h.t, time.Minute), "the lease has run out", func() bool { return h.table()[customerPrefix(6)] == "" })
	}, excused...)
}

func (h *routesHistory) links() {
	ip := func(args ...string) func() { return func() { h.router.Run("ip", args...) } }
	h.local("another program removes a route", ip("route", "delete", customerPrefix(2)), customerPrefix(2))
	h.local("the cable is pulled", func() { h.ports.Run("ip", "link", "set", "cust2", "down") })
	h.local("the link goes down", ip("link", "set", "cust2", "down"))
	h.pushes("changes on the link that is down", customerRelease(1), customerLease(7, "cust2", 7, twoHours))
	h.local("the link comes up", func() { h.ports.Run("ip", "link", "set", "cust2", "up"); h.up("cust2") })
	h.local("an interface is deleted", ip("link", "delete", "cust2"))
	h.local("it is made again", func() { h.plug("cust2") })
	h.pushes("a renewal with the Interface-Id that another interface had",
		strings.Replace(customerLease(2, "cust2", 0x22, twoHours), fmt.Sprintf("%x", "cust2"), fmt.Sprintf("%x", "cust1"), 1))

	// While one of two interfaces with the same address is away, its customers must not be routed to the other.
	for _, name := range []string{"cust3", "cust4"} {
		without := maps.Clone(h.last)
		maps.DeleteFunc(without, func(_, route string) bool { return strings.HasSuffix(route, name) })
		h.router.Run("ip", "link", "delete", name)
		h.steps++
		h.push(customerLease(routesWitness, "cust1", 0x1000+h.steps, twoHours))
		without[customerPrefix(routesWitness)] = fmt.Sprintf("fe80::%x cust1", 0x1000+h.steps)
		h.check(name+" is deleted", h.await(name+" is deleted", func() routeTable { return without }))
		h.local(name+" is made again", func() { h.plug(name) })
	}
}

// kills ends the command with SIGKILL while it changes routes, and again while it starts.
func (h *routesHistory) kills() {
	random := randtest.New(h.t)
	for round := range 5 {
		h.step(fmt.Sprint("kill ", round), func() {
			var lines []string
			for _, n := range random.Perm(200)[:60] {
				if n += routesCrowd; random.IntN(3) == 0 {
					lines = append(lines, customerRelease(n))
				} else {
					lines = append(lines, customerLease(n, fmt.Sprint("cust", 1+random.IntN(4)), 1+random.IntN(0xfff), twoHours))
				}
			}
			h.push(lines...)
			for range 2 {
				<-time.After(time.Duration(random.Int64N(1 << (20 + random.IntN(9))))) // the instant: up to 1 ms, or up to 270 ms
				h.command.Kill()
				h.start()
			}
		})
	}
}

// outage kills the only server. A lease and its grace time run out meanwhile.
func (h *routesHistory) outage() {
	h.pushes("a short lease", customerLease(8, "cust1", 8, 4))
	h.node.Kill()
	left := maps.Clone(h.last)
	delete(left, customerPrefix(8))
	h.check("no server", h.await("a lease runs out without a server", func() routeTable { return left }))
	h.router.Run("ip", "link", "set", "cust2", "down")
	h.up("cust2")
	h.await("a link went down and up without a server", func() routeTable { return left })
	h.monitor.changes()
	h.step("the server is back", func() {
		h.node.Start()
		h.AwaitReady(h.t)
		h.push(customerRelease(2), customerLease(9, "cust3", 9, twoHours))
	})
}
