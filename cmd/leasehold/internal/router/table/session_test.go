package table

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// TestCustomerDialsInAgain plays stories. Customer a has had its lease in the session ppp0 with the peer fe80::a, and has hung up.
func TestCustomerDialsInAgain(t *testing.T) {
	for name, tc := range map[string]struct{ story, want string }{
		"it stays away":                            {"dial 0 b", "note"},
		"with the same address":                    {"dial 1 a, ask a", "ppp1"},
		"another has got its interface":            {"dial 0 b, wait, dial 1 a, ask a", "ppp1"},
		"the lease comes before the interface":     {"ask a, dial 1 a", "ppp1"},
		"the DHCP server answers late":             {"dial 1 a, wait, ask a", "ppp1"},
		"it hangs up again":                        {"dial 1 a, ask a, wait, hang-up 1", "note"},
		"the same, beside one without a lease":     {"dial 2 c, wait, dial 1 a, ask a, wait, hang-up 1", "note"},
		"with another address":                     {"dial 1 c, ask a", "warning"},
		"the same, across a restart":               {"dial 1 c, ask a, restart", "warning"},
		"the same, without a state file":           {"forget, dial 0 b, dial 1 c, ask a", "warning"},
		"somebody takes its address":               {"dial 1 a", "note"},
		"and it returns with the same":             {"dial 1 a, wait, dial 2 a, ask a", "warning"},
		"and it returns with another":              {"dial 1 a, wait, dial 2 c, ask a, wait, hang-up 2, dial 0 d", "warning"},
		"both dial in together":                    {"dial 1 a, dial 2 c, ask a", "warning"},
		"the service forgets that both had it":     {"dial 0 a, dial 1 a, ask a, hang-up 0, restart, ask a", "warning"},
		"its route outlasts the news":              {"dial 1 a, ask a, wait, dial 2 c, ask a", "ppp1"},
		"another client uses the address":          {"dial 1 a, ask b, ask a", "warning"},
		"it is at another router":                  {"dial 1 c, ask-elsewhere a", "note"},
		"and somebody here takes its address":      {"dial 1 a, ask-elsewhere a", "warning"},
		"it has asked before the service starts":   {"forget, dial 1 a, ask a", "ppp1"},
		"a new customer dials in beside it":        {"dial 1 a, dial 2 b, ask a, wait, ask-on 2 b", "ppp1"},
		"another returns with a new address":       {"dial 2 b, ask-on 2 b, wait, hang-up 2, wait, dial 1 a, dial 3 c, ask a, wait, ask-on 2 b", "ppp1"},
		"that one has taken its address":           {"dial 2 b, ask-on 2 b, wait, hang-up 2, wait, dial 1 a, ask-on 2 b, wait, dial 3 c, ask a", "warning"},
		"two exchange their addresses":             {"dial 2 b, ask-on 2 b, wait, hang-up 2, wait, dial 1 a, ask-on 2 b, wait, dial 3 b, ask a", "warning"},
		"a client takes interface and address":     {"dial 0 a, ask b", "note"},
		"two with one address exchange interfaces": {"dial 0 a, dial 1 a, ask a", "warning"},
	} {
		config, now, sessions := Config{IDsAreNames: true}, epoch(), map[int]Interface{}
		r := newRig(t, config, nil)
		for step := range strings.SplitSeq("dial 0 a, ask a, wait, hang-up 0, wait, "+tc.story, ", ") {
			r.now = func() time.Time { return now }
			words := append(strings.Fields(step), "")
			unit, _ := strconv.Atoi(words[1])
			switch words[0] {
			case "dial":
				i := iface(unit+1, fmt.Sprint("ppp", unit), "2001:db8:1::1/128")
				i.Session, i.Peers, i.PeerSince = true, []netip.Addr{netip.MustParseAddr("fe80::" + words[2])}, now
				sessions[unit] = i
			case "hang-up":
				delete(sessions, unit)
			case "ask":
				r.Apply(client(words[1], map[string]string{"a": p1, "b": p2}[words[1]], 3600, "2001:db8:1::1 fe80::a ppp0"), netip.Prefix{}, now)
			case "ask-on": // client b, with this interface and peer in its relay data
				r.Apply(client("b", p2, 3600, fmt.Sprintf("2001:db8:1::1 fe80::%s ppp%d", words[2], unit)), netip.Prefix{}, now)
			case "ask-elsewhere":
				r.Apply(client("a", p1, 3600, "2001:db8:1::2 fe80::a ppp0"), netip.MustParsePrefix("2001:db8:1::1/128"), now)
			case "wait":
				now = now.Add(10 * time.Second)
			case "restart":
				saved := r.State()
				for _, l := range saved {
					l.askSeen = time.Time{} // no file has it
				}
				r = newRig(t, config, nil)
				r.Restore(saved, now)
			case "forget":
				r = newRig(t, config, nil)
			}
			r.SetInterfaces(slices.Collect(maps.Values(sessions)))
			r.plan()
		}
		got := r.InterfaceName(r.installed[netip.MustParsePrefix(p1)].Index)
		for p := range r.Problems() {
			if p.Prefix.String() == p1 {
				got += map[Cause]string{SessionOver: "note", OtherSession: "warning"}[p.Cause]
			}
		}
		if got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

func TestSubscribersAddressesShareAQuery(t *testing.T) {
	const subscribers = 100
	r := newRig(t, Config{}, nil)
	var sessions []Interface
	for n := 1; n <= subscribers; n++ {
		i := iface(n, fmt.Sprint("ppp", n), fmt.Sprintf("2001:db8:1::1:%d/128", n))
		i.Session, i.Peers = true, []netip.Addr{netip.MustParseAddr(fmt.Sprint("fe80::", n))}
		sessions = append(sessions, i)
		r.SetInterfaces(sessions)
		relayData := fmt.Sprintf("2001:db8:1::1:%d fe80::%[1]d", n)
		r.Apply(client(i.Name, fmt.Sprintf("2001:db8:8000:%d::/64", n), 3600, relayData), netip.Prefix{}, epoch())
	}
	for _, when := range []string{"at first", "after a reboot"} {
		r.plan()
		if routes, queries := r.Counts().Installed, len(r.BeginRound()); routes != subscribers || queries > mostHostLinks+1 {
			t.Errorf("%s: %d routes, %d queries", when, routes, queries)
		}
		saved := r.State()
		r = newRig(t, Config{}, nil)
		r.Restore(saved, epoch())
		r.SetInterfaces(sessions)
	}
}

// The lease of subscriber 1 has the peer-address fe80::a. A session is the number of its subscriber, and its peer.
func TestRoutesFollowASubscribersAddress(t *testing.T) {
	for name, tc := range map[string]struct{ sessions, want string }{
		"with a new peer address":        {"1c", "fe80::c ppp0"},
		"another has the former one":     {"2a", "invalid IP "},
		"both are there":                 {"2a 1c", "fe80::c ppp1"},
		"both have the same":             {"2a 1a", "fe80::a ppp1"},
		"its former session is still up": {"1a 1c", "fe80::c ppp1"},
	} {
		r := newRig(t, Config{SubscriberAddresses: true}, nil)
		r.Apply(client("a", p1, 3600, "2001:db8:1::1 fe80::a"), netip.MustParsePrefix("2001:db8:1::1/128"), epoch())
		var sessions []Interface
		for n, s := range strings.Fields(tc.sessions) {
			i := iface(n+1, fmt.Sprint("ppp", n), "2001:db8:1::"+s[:1]+"/128")
			i.Session, i.Peers = true, []netip.Addr{netip.MustParseAddr("fe80::" + s[1:])}
			i.PeerSince = epoch().Add(time.Duration(n+1) * time.Hour)
			sessions = append(sessions, i)
			r.SetInterfaces(sessions)
			r.plan()
		}
		route := r.installed[netip.MustParsePrefix(p1)]
		if got := fmt.Sprint(route.Via, " ", r.InterfaceName(route.Index)); got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}
