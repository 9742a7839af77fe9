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
			c.session = iface(step, findFreeUnit(customers), link+"/128")
			c.session.Session, c.session.PeerSince = true, now
			c.session.Peers = []netip.Addr{netip.MustParseAddr(fmt.Sprintf("fe80::1:%x", choosePeer(random, n)))}
		case action == "hangs up":
			c.session = Interface{}
		default:
			if action == "renews" || c.relayData == "" {
				c.relayData = fmt.Sprintf("%s %v %s", link, c.session.Peers[0], c.session.Name)
			}
			c.prefix = netip.MustParsePrefix(fmt.Sprintf("2001:db8:800%d::/56", n))
			r.Apply(client(fmt.Sprint(n), c.prefix.String(), 3600, c.relayData), netip.Prefix{}, now)
		}
		story = append(story, fmt.Sprintf("%v: %d %s, %s %v", now.Sub(epoch()), n, action, c.session.Name, c.session.Peers))
		r.SetInterfaces(listSessions(customers))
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

// findFreeUnit returns the lowest free name, as Linux does.
func findFreeUnit(customers []dialer) string {
	for unit := 0; ; unit++ {
		name := fmt.Sprint("ppp", unit)
		if !slices.ContainsFunc(customers, func(c dialer) bool { return c.session.Name == name }) {
			return name
		}
	}
}

func listSessions(customers []dialer) (sessions []Interface) {
	for _, c := range customers {
		if c.session.Index != 0 {
			sessions = append(sessions, c.session)
		}
	}
	return sessions
}
