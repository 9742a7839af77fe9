package renewals

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/randtest"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

const (
	second = binding.Time(1000)
	minute = 60 * second
	hour   = 60 * minute
	monday = 20_000 * day // the start of a simulation, at midnight
)

// client is a simulated DHCP client.
type client struct {
	stored binding.Time // the last transaction that the cluster has

	id, line   uint64
	last, next binding.Time // its last transaction, and its next attempt
	heard      binding.Time // its last transaction that got a reply
	valid      uint32       // 0: it has no lease
	on, off    binding.Time // the time of day in which it is switched on; both 0: always
	wait       binding.Time // after its last attempt, if that got no reply
	timer      float64      // its own time to renew, as a part of T1
}

func (c *client) isOn(now binding.Time) bool { return c.off == 0 || c.on <= now%day && now%day < c.off }

// simulatedLink is a link with its clients.
type simulatedLink struct {
	Place
	relay   string
	valid   uint32
	t1      float64 // as a part of the lifetime
	clients []*client
	reaches float64 // the share of its clients that reach the server
	deaf    bool    // replies are lost
	dark    bool    // there is no power
	retired bool

	rfcTimers bool // clients ask again as the RFCs say; else at each step
	deletes   bool // the server deletes the leases of those that reaches leaves out, when they renew
	drops     bool // it stores their renewals, and its replies to them are lost
}

// network is a simulated network with a tracker, which counts at each step.
type network struct {
	t       *testing.T
	random  *rand.Rand
	tracker *Tracker
	ids     uint64 // how many were given out
	now     binding.Time
	ahead   binding.Time // by how much cluster time is ahead of the servers
	step    binding.Time
	links   []*simulatedLink
	byLink  map[netip.Prefix]*simulatedLink
	lacking string                  // the source of which one server is down
	away    map[string]binding.Time // by source: since when its agent is away
}

func newNetwork(t *testing.T, step binding.Time) *network {
	return &network{t: t, random: randtest.New(t), tracker: new(Tracker), now: monday, step: step, byLink: map[netip.Prefix]*simulatedLink{},
		away: map[string]binding.Time{}}
}

// addLink adds a link whose clients come within the first time to renew. Those of the sources "kea4" and "dhcpd" have IPv4 addresses.
func (n *network) addLink(source, relay string, clients int, valid binding.Time) *simulatedLink {
	prefix := fmt.Sprintf("2001:db8:%x::/48", len(n.links)+1)
	if source == "kea4" || source == "dhcpd" {
		prefix = fmt.Sprintf("10.0.%d.0/24", len(n.links)+1)
	}
	l := &simulatedLink{Link: netip.MustParsePrefix(prefix), Source: source, relay: relay, valid: uint32(valid / second), t1: 0.5, reaches: 1}
	for range clients {
		l.clients = append(l.clients, &client{id: n.newID(), next: n.now + n.within(valid/2), timer: 1})
	}
	n.links, n.byLink[l.Link] = append(n.links, l), l
	return l
}

// newID returns an id in no order. It differs from all others in the 32 bits that the tracker keeps, so that tests can count exactly.
func (n *network) newID() uint64 {
	n.ids++
	return n.random.Uint64()<<16 | n.ids
}

func (n *network) within(d binding.Time) binding.Time { return binding.Time(n.random.Int64N(int64(d))) }

func (n *network) CompleteUntil(source string) binding.Time {
	if since, is := n.away[source]; is {
		return since
	}
	return n.now
}

func (n *network) LacksServer(source string) bool { return n.lacking == source }

func (n *network) GiveWay() {}

func (n *network) Defines(p Place) bool { return !n.byLink[p.Link].retired }

// advance lets one step pass.
func (n *network) advance() {
	n.now += n.step
	var clients uint64
	for _, l := range n.links {
		var group *Group
		for i, c := range l.clients {
			switch reaches := float64(i*7%20) < l.reaches*20; {
			case l.dark || !c.isOn(n.now): // it asks as soon as it is on again
				c.next = n.now + n.within(n.step)
			case c.next <= n.now && !reaches && l.deletes:
				c.valid = 0
			case c.next <= n.now && !reaches && l.rfcTimers:
				for c.next <= n.now {
					if l.drops && c.next < c.heard+binding.Time(c.valid)*second {
						c.last = c.next / second * second
					}
					n.scheduleRetry(c, l.Link.Addr().Is4())
				}
			case c.next <= n.now && l.deaf:
				if n.now < c.heard+binding.Time(c.valid)*second { // later it only solicits, which the server does not store
					c.last = c.next / second * second
				}
				c.next = n.now + n.step
			case c.next <= n.now && reaches:
				c.last, c.heard, c.valid, c.wait = c.next/second*second, c.next, l.valid, 0
				c.next += binding.Time(l.t1 * c.timer * float64(l.valid) * 1000)
			case c.next <= n.now:
				c.next = n.now + n.within(n.step)
			}
			if c.last <= n.CompleteUntil(l.Source) {
				c.stored = c.last
			}
			if c.last+binding.Time(c.valid)*second <= n.now {
				continue
			}
			if group == nil {
				group = n.tracker.GroupAt(l.Place, n)
			}
			clients++
			group.Count(Lease{ID: c.id, Line: c.line, Last: c.stored, Stamp: uint32(toSeconds(c.stored - n.ahead)), Valid: c.valid})
		}
	}
	n.tracker.FinishCount(n.now, clients, n)
}

// scheduleRetry sets when a client asks again (RFC 2131 4.4.5; RFC 8415 15, 18.2.4, 18.2.5).
func (n *network) scheduleRetry(c *client, ipv4 bool) {
	life := binding.Time(c.valid) * second
	until := c.heard + life*4/5
	if ipv4 {
		until = c.heard + life*7/8
	}
	if c.next >= until {
		until = c.heard + life
	}
	if c.wait = min(max(2*c.wait, 10*second), 10*minute) * (90 + n.within(20)) / 100; ipv4 {
		c.wait = max((until-c.next)/2, minute)
	}
	if c.next < until && c.next+c.wait >= until {
		c.next, c.wait = until, 0
	}
	c.next += c.wait
}

// move takes the last clients of a link to another, where they get a lease at once. Their old leases stay.
func (n *network) move(clients int, from, to *simulatedLink) {
	for _, c := range from.clients[len(from.clients)-clients:] {
		to.clients = append(to.clients, &client{id: c.id, next: n.now + n.within(n.step), on: c.on, off: c.off, timer: c.timer})
		c.leave()
	}
}

// leave switches a client off for good.
func (c *client) leave() { c.on, c.off = 1, 2 }

func (n *network) report() *adminv1.RenewalReport {
	return n.tracker.Report(func(p Place) string { return n.byLink[p.Link].relay })
}

// staySilent lets time pass, and requires that there is no stall.
func (n *network) staySilent(when string, d binding.Time) {
	n.t.Helper()
	for end := n.now + d; n.now < end; {
		n.advance()
		if stalls := n.report().GetStalls(); len(stalls) > 0 {
			n.t.Fatalf("%s, on day %d at %d:%02d: %v", when, (n.now-monday)/day, n.now%day/hour, n.now%hour/minute, stalls)
		}
	}
}

// shareOffline returns the share of the links' clients whose lease has ended.
func (n *network) shareOffline(links []*simulatedLink) float64 {
	var offline, all float64
	for _, l := range links {
		for _, c := range l.clients {
			if all++; c.heard+binding.Time(c.valid)*second <= n.now {
				offline++
			}
		}
	}
	return offline / all
}

// restart replaces the tracker by one that has read its file.
func (n *network) restart() {
	var file bytes.Buffer
	errtest.Must(n.t, n.tracker.Save(&file))
	n.tracker = new(Tracker)
	errtest.Must(n.t, n.tracker.Load(&file))
}

// skip lets time pass in long steps.
func (n *network) skip(d binding.Time) {
	step := n.step
	for end := n.now + d; n.now < end; n.advance() {
		n.step = 10 * minute
	}
	n.step = step
}

func (n *network) nameStalls() string {
	var names []string
	for _, s := range n.report().GetStalls() {
		names = append(names, s.GetAbout()+" "+s.GetSubject())
	}
	slices.Sort(names)
	return fmt.Sprint(names)
}
