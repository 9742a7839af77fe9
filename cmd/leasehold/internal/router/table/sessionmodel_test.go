package table

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

// dialer is a PPP customer, and its lease at Kea.
type dialer struct {
	prefix    netip.Prefix
	session   Interface // zero while it is away
	relayData string    // of its first Request, or of its last Renew
}

// TestNoPrefixGoesToAnotherCustomer lets customers dial in, ask, renew and hang up at random.
//
// Nobody can promise this if customers choose their link-local addresses, and have no address of their own on the router. A stranger in the
// interface and with the address of a lease looks exactly like its customer, who may dial in again without a DHCP message.
func TestNoPrefixGoesToAnotherCustomer(t *testing.T) {
	for name, tc := range map[string]struct {
		config     Config
		choosePeer func(random *rand.Rand, customer int) int
	}{
		"customers choose each other's addresses": {Config{SubscriberAddresses: true}, func(r *rand.Rand, _ int) int { return r.IntN(3) }},
		"the same, with the names of interfaces":  {Config{SubscriberAddresses: true, IDsAreNames: true}, func(r *rand.Rand, _ int) int { return r.IntN(3) }},
		"each has a fixed address":                {Config{IDsAreNames: true}, func(_ *rand.Rand, customer int) int { return customer }},
		"each has several":                        {Config{IDsAreNames: true}, func(r *rand.Rand, customer int) int { return customer<<4 + r.IntN(3) }},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(100) {
				playSessions(t, rand.New(rand.NewPCG(seed, 0)), tc.config, tc.choosePeer)
			}
		})
	}
}

func playSessions(t *testing.T, random *rand.Rand, config Config, choosePeer func(*rand.Rand, int) int) {
	r, now := newRig(t, config, nil), epoch()
	r.now = func() time.Time { return now }
	customers := make([]dialer, 4)
	var story []string
	keepsUnits := random.IntN(2) == 0 // as with accel-ppp's unit-cache
	length := "/128"
	if config.SubscriberAddresses && random.IntN(2) == 0 {
		length = "/64"
	}
	for step := 1; step <= 60; step++ {
		now = now.Add(time.Duration(random.IntN(8000)) * time.Millisecond)
		n := random.IntN(len(customers))
		c := &customers[n]
		link := "2001:db8:1::1"
		if config.SubscriberAddresses {
			link += fmt.Sprint(n)
		}
		action := []string{"hangs up", "asks", "renews"}[random.IntN(3)]
		switch {
		case c.session.Index == 0:
			action = "dials"
			unit := findFreeUnit(customers)
			c.session = iface(step, fmt.Sprint("ppp", unit), link+length)
			if keepsUnits {
				c.session.Index = unit + 1
			}
			c.session.Session, c.session.PeerSince = true, now
			c.session.Peers = []netip.Addr{netip.MustParseAddr(fmt.Sprintf("fe80::1:%x", choosePeer(random, n)))}
			begun := c.session
			begun.Addresses = nil // a script adds them later
			r.Update(Update{Interfaces: []Interface{begun}})
			r.plan()
			r.Update(Update{Interfaces: []Interface{c.session}})
		case action == "hangs up" && keepsUnits:
			r.Update(Update{Interfaces: []Interface{{Index: c.session.Index, Name: c.session.Name, Session: true}}})
			c.session = Interface{}
		case action == "hangs up":
			r.Update(Update{Removed: []int{c.session.Index}})
			c.session = Interface{}
		default:
			if action == "renews" || c.relayData == "" {
				c.relayData = fmt.Sprintf("%s %v %s", link, c.session.Peers[0], c.session.Name)
			}
			c.prefix = netip.MustParsePrefix(fmt.Sprintf("2001:db8:800%d::/56", n))
			r.Apply(client(fmt.Sprint(n), c.prefix.String(), 3600, c.relayData), netip.Prefix{}, now)
		}
		story = append(story, fmt.Sprintf("%v: %d %s, %s %v", now.Sub(epoch()), n, action, c.session.Name, c.session.Peers))
		r.plan()
		for i, x := range customers {
			route, hasRoute := r.installed[x.prefix]
			isDue := x.prefix.IsValid() && (config.SubscriberAddresses || (i == n && action == "renews"))
			if (hasRoute || isDue) && route.Index != x.session.Index {
				t.Fatalf("the prefix of %d leads to %q, want %q, after:\n%s", i, r.InterfaceName(route.Index), x.session.Name, strings.Join(story, "\n"))
			}
		}
	}
}

// findFreeUnit returns the lowest free number of an interface, as Linux does.
func findFreeUnit(customers []dialer) int {
	for unit := 0; ; unit++ {
		name := fmt.Sprint("ppp", unit)
		if !slices.ContainsFunc(customers, func(c dialer) bool { return c.session.Name == name }) {
			return unit
		}
	}
}
