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
		"it stays away":                          {"dial 0 b", "note"},
		"it stays away, beside a silent session": {"dial 1 c, dial 2 a, ask 2, wait, hang-up 2, restart", "note"},
		"with another address":                   {"dial 1 c, ask 1", "ppp1"},
		"the same, across a restart":             {"dial 1 c, ask 1, wait, restart, answer", "ppp1"},
		"while its former session is up":         {"dial 1 c, ask 1, wait, dial 2 d, ask 2", "ppp2"},
		"another has its interface and address":  {"dial 0 a, dial 1 a, ask 1", "ppp1"},
		"the reply comes before the lease":       {"forget, dial 1 c, reply 1, wait, answer", "ppp1"},
		"the same, with a restart between":       {"forget, dial 1 c, reply 1, wait, restart, answer", "ppp1"},
		"another client gets the prefix":         {"dial 1 c, ask 1, wait, dial 2 d, reassign 2, answer", "reassigned"},
		"the reply comes in the next session":    {"dial 1 c, wait, hang-up 1, dial 1 c, late-reply 1", "note"},
		"no reply is seen":                       {"dial 1 a, ask-unseen", "warning"},
		"the same, in the former interface":      {"dial 0 a, ask-unseen", "warning"},
		"the same, without a state file":         {"dial 1 a, ask-unseen, wait, forget, answer", "warning"},
		"it renews unseen":                       {"dial 1 c, wait, renew-unseen 1", "ppp1"},
		"it asks nothing":                        {"dial 0 a", "warning"},
	} {
		config, now, sessions := Config{IDsAreNames: true}, epoch(), map[int]Interface{}
		r, stored, asked := newRig(t, config, nil), "2001:db8:1::1 fe80::a ppp0", now
		for step := range strings.SplitSeq("dial 0 a, ask 0, wait, hang-up 0, wait, "+tc.story, ", ") {
			r.now = func() time.Time { return now }
			words := append(strings.Fields(step), "")
			unit, _ := strconv.Atoi(words[1])
			present := func() string { return fmt.Sprintf("2001:db8:1::1 %v ppp%d", sessions[unit].Peers[0], unit) }
			answer := func() {
				c := client("a", p1, 3600-uint32(now.Sub(asked)/time.Second), stored)
				c.LastTransaction = uint32(now.Sub(asked) / time.Second)
				r.Apply(c, netip.Prefix{}, now)
				r.Answered(r.Links()[0])
			}
			switch words[0] {
			case "dial":
				sessions[unit] = session(unit+1, fmt.Sprint("ppp", unit), "fe80::"+words[2], now)
			case "hang-up":
				delete(sessions, unit)
			case "late-reply":
				r.reply("a", p1, unit+1, 99, now.Add(-time.Second), present())
			case "reassign":
				r.reply("b", p1, unit+1, 99, now, present())
			case "reply", "ask":
				if asked = now; r.reply("a", p1, unit+1, 99, now, present()) && words[0] == "ask" {
					answer()
				}
			case "renew-unseen":
				stored = present()
				fallthrough
			case "ask-unseen":
				asked = now
				fallthrough
			case "answer":
				answer()
			case "wait":
				now = now.Add(10 * time.Second)
			case "restart":
				r = r.restart(slices.Collect(maps.Values(sessions)), r.Routes(), now)
			case "forget":
				r = newRig(t, config, nil)
			}
			r.SetInterfaces(slices.Collect(maps.Values(sessions)))
			r.plan()
		}
		got := r.InterfaceName(r.installed[netip.MustParsePrefix(p1)].Index)
		for p := range r.Problems() {
			if p.Prefix.String() == p1 {
				got += map[Cause]string{SessionOver: "note", NoProof: "warning", Reassigned: "reassigned"}[p.Cause]
			}
		}
		if got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

func TestAReassignedPrefixStaysWithoutItsFormerRoute(t *testing.T) {
	ports, later := []Interface{iface(1, "cust1", "2001:db8:1::1/64")}, epoch().Add(48*time.Hour)
	r := newRig(t, Config{Grace: 100 * time.Hour}, ports)
	r.apply("2001:db8:1::/64", client("a", p1, 3600, "2001:db8:1::1 fe80::a"))
	r.leases[netip.MustParsePrefix(p1)].Overdue = true // the time of the last transaction cannot be restored for an overdue lease
	r.reply("b", p1, 1, 99, epoch().Add(time.Minute), "2001:db8:1::1 fe80::b")
	r.Expire(later, netip.MustParsePrefix("2001:db8:1::/64"))
	r = r.restart(ports, nil, later)
	if r.plan(); len(r.Leases()) != 1 || len(r.Routes()) != 0 {
		t.Errorf("two days and a restart later: leases %v, routes %v", r.Leases(), r.Routes())
	}
}

func TestARedialBeforeTheStartIsAWarning(t *testing.T) {
	// If the service started before the transaction and saw no reply, the client must be another router's customer. The cause is then SessionOver.
	for started, want := range map[time.Duration]Cause{time.Minute: NoProof, -time.Minute: SessionOver} {
		r := newRig(t, Config{}, []Interface{session(1, "ppp1", "fe80::c", epoch().Add(-time.Hour))})
		r.Restore(nil, epoch().Add(started))
		r.apply("2001:db8:1::/64", client("a", p1, 3600, "2001:db8:1::99 fe80::a"))
		r.plan()
		if got := slices.Collect(r.Problems()); len(got) != 1 || got[0].Cause != want {
			t.Errorf("a start %v after the transaction: %v, want the cause %v", started, got, want)
		}
	}
}

func TestSubscribersAddressesShareAQuery(t *testing.T) {
	const subscribers = 100
	r := newRig(t, Config{SubscriberAddresses: true}, nil)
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
		r = newRig(t, r.config, nil)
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
