package renewals

import (
	"fmt"
	"slices"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
)

func TestSilentForAWeek(t *testing.T) {
	n := newNetwork(t, minute)
	var homes []*simulatedLink
	for _, valid := range []binding.Time{hour, 4 * hour, day} {
		l := n.addLink("kea", "bng-1", 200, valid)
		for i, c := range l.clients {
			if c.timer = 0.8 + 0.2*n.random.Float64(); i%5 == 0 { // switched off at night
				c.on, c.off = 6*hour+n.within(3*hour), 21*hour+n.within(3*hour)
			}
		}
		homes = append(homes, l)
	}
	together := []*simulatedLink{n.addLink("kea4", "bng-2", 300, 2*hour), n.addLink("kea4", "bng-2", 30, 2*hour)}
	for range 40 { // a third of them go dark at night
		l, dark := n.addLink("kea", "bng-3", 3, hour), n.random.IntN(3) == 0
		for _, c := range l.clients {
			if dark {
				c.on, c.off = 6*hour+n.within(3*hour), 21*hour+n.within(3*hour)
			}
		}
	}
	for _, c := range n.addLink("dhcpd", "shop", 400, hour).clients { // guests, who must leave at 20:00
		c.on = 9*hour + n.within(11*hour)
		c.off = min(c.on+n.within(3*hour)+minute, 20*hour)
	}
	for _, valid := range []binding.Time{hour, 8 * hour} { // offices
		for _, c := range n.addLink("dhcpd", "office", 100, valid).clients {
			c.on, c.off = 7*hour+n.within(2*hour), 16*hour+n.within(3*hour)
		}
	}
	cutPower := func() {
		for _, dark := range []bool{true, false} {
			for _, l := range together {
				l.dark = dark
			}
			n.staySilent("in a power cut", 3*minute)
		}
	}
	n.staySilent("at first", 2*day)
	if r := n.report(); r.GetWatched() < 3*160+330 { // the homes that stay on
		t.Fatalf("silence proves nothing: only %d of %d clients are watched", r.GetWatched(), r.GetClients())
	}
	cutPower()
	n.staySilent("after a power cut", 20*minute)
	cutPower()
	for _, c := range together[0].clients[:20] { // they do not survive it
		c.leave()
	}
	n.move(100, homes[1], n.addLink("kea", "bng-4", 0, 4*hour))
	n.move(100, homes[2], homes[0])
	n.staySilent("after two power cuts, and moves", day/2)
	for _, c := range homes[0].clients[:100] { // a power cut in a third of the link
		c.next = n.now + 20*minute
	}
	n.staySilent("after a longer power cut", day/2)
	homes[0].valid, homes[2].valid, together[1].valid = uint32(day/second), uint32(hour/second), uint32(12*hour/second)
	n.staySilent("with other lease times", 2*day)
	n.restart()
	n.away["kea"] = n.now
	n.staySilent("without an agent", 5*hour)
	delete(n.away, "kea")
	n.staySilent("at last", 2*day)
}

// newProvider returns a network whose clients are watched.
func newProvider(t *testing.T, t1 float64) *network {
	n := newNetwork(t, minute)
	for _, l := range []struct {
		source, relay  string
		links, clients int
	}{{"kea", "bng-1", 3, 60}, {"kea", "bng-2", 1, 150}, {"kea4", "bng-2", 1, 150}, {"kea", "", 2, 40}, {"kea4", "olt", 40, 3}, {"dhcpd", "bng-3", 1, 50}, {"dhcpd", "bng-4", 1, 50}} {
		for range l.links {
			link := n.addLink(l.source, l.relay, l.clients, 4*hour)
			for i, c := range link.clients {
				c.next = n.now + binding.Time(t1*float64(4*hour)*(float64(i)+n.random.Float64())/float64(l.clients))
			}
			link.t1 = t1
		}
	}
	n.skip(day)
	n.staySilent("before the fault", 3*hour)
	return n
}

func TestStallIsNamedInTime(t *testing.T) {
	for want, tc := range map[string]struct {
		hits    func(*simulatedLink) bool
		reaches float64
	}{
		"[link 2001:db8:2::/48]":                      {func(l *simulatedLink) bool { return l.Link.String() == "2001:db8:2::/48" }, 0},
		"[link 2001:db8:4::/48]":                      {func(l *simulatedLink) bool { return l.relay == "bng-2" && l.Source == "kea" }, 0},
		"[link 10.0.5.0/24]":                          {func(l *simulatedLink) bool { return l.relay == "bng-2" && l.Source == "kea4" }, 0.1},
		"[link 2001:db8:6::/48 link 2001:db8:7::/48]": {func(l *simulatedLink) bool { return l.relay == "" }, 0},
		"[relay bng-1]":                               {func(l *simulatedLink) bool { return l.relay == "bng-1" }, 0},
		"[relay bng-2]":                               {func(l *simulatedLink) bool { return l.relay == "bng-2" }, 0},
		"[relay olt]":                                 {func(l *simulatedLink) bool { return l.relay == "olt" }, 0},
		"[source kea]":                                {func(l *simulatedLink) bool { return l.Source == "kea" }, 0},
		"[source dhcpd]":                              {func(l *simulatedLink) bool { return l.Source == "dhcpd" }, 0},
	} {
		for _, t1 := range []float64{0.1, 0.5, 0.75} {
			n := newProvider(t, t1)
			hit := slices.DeleteFunc(slices.Clone(n.links), func(l *simulatedLink) bool { return !tc.hits(l) })
			for _, l := range hit {
				l.reaches = tc.reaches
			}
			began := n.now
			for n.shareOffline(hit) < 0.1 {
				n.advance()
			}
			if got := n.nameStalls(); got != want {
				t.Errorf("T1 %v: %s when a tenth is offline, want %s", t1, got, want)
			}
			n.restart()
			n.skip(day)
			if got := n.nameStalls(); got != want {
				t.Fatalf("T1 %v: %s after a day and a restart, want %s", t1, got, want)
			}
			if s := n.report().GetStalls()[0]; binding.Time(s.GetOfflineMs()) > began+4*hour || binding.Time(s.GetSinceMs()) > began+hour || s.GetLate() < s.GetClients()*2/3 {
				t.Errorf("T1 %v: the fault began at %d, and the stall is %v", t1, began, s)
			}
			for _, l := range hit {
				l.reaches = 1
			}
			n.skip(20 * minute)
			n.staySilent("after the cure of "+want, 4*hour)
		}
	}
}

func TestFaultThatSparesSomeOrHidesItselfIsNamed(t *testing.T) {
	ofLink, ofSource := func(l *simulatedLink) bool { return l.Link.String() == "2001:db8:2::/48" }, func(l *simulatedLink) bool { return l.Source == "kea" }
	for name, tc := range map[string]struct {
		hits    func(*simulatedLink) bool
		reaches float64
		want    string
	}{
		"a switch cuts off a third":   {ofLink, 0.65, "[link 2001:db8:2::/48]"},
		"one server of two is deaf":   {ofSource, 0.5, "[source kea]"},
		"the larger server is deaf":   {ofSource, 0.4, "[source kea]"},
		"replies on a link are lost":  {ofLink, 1, "[link 2001:db8:2::/48]"},
		"replies to a relay are lost": {func(l *simulatedLink) bool { return l.relay == "bng-1" }, 1, "[relay bng-1]"},
	} {
		n := newProvider(t, 0.5)
		n.staySilent("until the habits are certain", 5*hour)
		hit := slices.DeleteFunc(slices.Clone(n.links), func(l *simulatedLink) bool { return !tc.hits(l) })
		for _, l := range hit {
			l.reaches, l.deaf = tc.reaches, tc.reaches == 1
		}
		for n.shareOffline(hit) < 0.1 {
			n.advance()
		}
		for range 8 * 60 {
			if n.advance(); n.nameStalls() != tc.want {
				t.Fatalf("%s: %s when %.2f are offline, want %s", name, n.nameStalls(), n.shareOffline(hit), tc.want)
			}
		}
		for _, l := range hit {
			l.reaches, l.deaf = 1, false
		}
		n.skip(20 * minute)
		n.staySilent("after the cure: "+name, 6*hour)
	}
}

func TestPartialStallOfClientsThatRenewTogether(t *testing.T) {
	n := newNetwork(t, 2*second)
	l := n.addLink("kea", "", 40, minute)
	for _, c := range l.clients {
		c.next = n.now
	}
	l.t1 = 1.0 / 3
	n.staySilent("while all renew", 3*minute)
	for l.reaches = 0.5; n.shareOffline(n.links) == 0; {
		n.advance()
	}
	if n.nameStalls() != "[link 2001:db8:1::/48]" {
		t.Error(n.nameStalls())
	}
}

func TestDeafServerIsNamedOnceThoughItsLinksRenewAtDifferentTimes(t *testing.T) {
	n := newNetwork(t, second)
	for i := range 4 {
		l := n.addLink("kea", fmt.Sprint("bng-", i/2), 40, minute)
		for _, c := range l.clients {
			c.next = n.now + binding.Time(i)*5*second
		}
		l.t1 = 1.0 / 3
	}
	n.staySilent("while all renew", 3*minute)
	for _, l := range n.links {
		l.reaches = 0.45
	}
	for n.nameStalls() == "[]" && n.shareOffline(n.links) == 0 {
		n.advance()
	}
	if n.nameStalls() != "[source kea]" {
		t.Error(n.nameStalls())
	}
}

func TestReloadDoesNotDelayTheWarning(t *testing.T) {
	n := newProvider(t, 0.5)
	for _, down := range []binding.Time{hour, minute, minute, minute} {
		n.lacking = "kea"
		n.staySilent("while a server is down", down)
		n.lacking = ""
		n.staySilent("after its return", 90*minute)
	}
	n.links[3].reaches = 0
	if n.skip(80 * minute); n.nameStalls() != "[link 2001:db8:4::/48]" {
		t.Error(n.nameStalls())
	}
}

func TestReloadDoesNotHideThatClientsHaveTheWrongServer(t *testing.T) {
	n := newProvider(t, 0.5)
	n.staySilent("until the habits are certain", 5*hour)
	n.lacking = "kea"
	for _, c := range n.links[0].clients { // as after a power cut
		c.next = n.now + minute
	}
	n.staySilent("while a server is down", 10*minute)
	for _, c := range n.links[0].clients {
		c.next = c.last + 4*hour*7/8
	}
	for _, n.lacking = range []string{"", "kea", "", "kea", ""} {
		n.advance()
	}
	n.staySilent("until they have rebound", 6*hour)
}

func TestLostRepliesAreNamedAlsoIfAPartnerIsAwayForAMoment(t *testing.T) {
	n := newProvider(t, 0.5)
	n.staySilent("until the habits are certain", 5*hour)
	for n.links[0].deaf = true; n.shareOffline(n.links[:1]) < 0.5; n.advance() {
		if n.lacking = ""; n.now/n.step%3 > 0 {
			n.lacking = "kea"
		}
		if n.shareOffline(n.links[:1]) > 0 && n.nameStalls() != "[link 2001:db8:1::/48]" {
			t.Fatal(n.nameStalls())
		}
	}
}

// After a failover, Kea stores the renewals of the returned server's clients, but they get no reply until they rebind.
func TestRetriesAfterAFailoverAreNoStall(t *testing.T) {
	n := newProvider(t, 0.5)
	n.staySilent("until the habits are certain", 5*hour)
	l := n.links[0]
	n.lacking = "kea"
	n.staySilent("while a server is down", 2*hour)
	l.deaf, n.lacking = true, ""
	n.staySilent("until they rebind", 90*minute)
	l.deaf = false
	n.staySilent("afterwards", 6*hour)
}

func TestClientsThatRebindAreNotLate(t *testing.T) {
	for lacking, every := range map[string]int{"kea": 1, "none that is known": 2} {
		n := newProvider(t, 0.5)
		n.staySilent("until the habits are certain", 5*hour)
		n.lacking = lacking
		for _, l := range n.links {
			for i := 0; l.Source == "kea" && i < len(l.clients); i += every {
				l.clients[i].next = l.clients[i].last + 4*hour*7/8
			}
		}
		n.staySilent("while a server is down: "+lacking, 3*hour)
		n.lacking = ""
		n.staySilent("after its return", 8*hour)
	}
}

func TestShorterTimeToRenewIsLearned(t *testing.T) {
	n := newProvider(t, 0.5)
	n.links[0].t1 = 0.2
	n.skip(12 * hour)
	n.staySilent("with the new time", 6*hour)
}

func TestRelayKeepsItsNameOverARestart(t *testing.T) {
	n := newProvider(t, 0.5)
	n.restart()
	for _, l := range n.links[:3] {
		l.relay, l.reaches = "", 0
	}
	if n.skip(3 * hour); n.nameStalls() != "[relay bng-1]" {
		t.Error(n.nameStalls())
	}
}

func TestStallEndsWhenItsLinkIsRetired(t *testing.T) {
	n := newProvider(t, 0.5)
	moved, deleted := n.links[0], n.links[5]
	moved.reaches, deleted.retired = 0, true // a subnet that is deleted under its clients is a cause
	for deleted.reaches = 0; n.shareOffline([]*simulatedLink{moved, deleted}) < 1; {
		n.advance()
	}
	if got := n.nameStalls(); got != "[link 2001:db8:1::/48 link 2001:db8:6::/48]" {
		t.Fatal(got)
	}
	moved.retired = true
	n.advance()
	if got := n.nameStalls(); got != "[link 2001:db8:6::/48]" {
		t.Fatal(got)
	}
	n.skip(maxStall)
	n.staySilent("a week later", hour)
}

func TestLateLeasesOfARetiredLinkAreNotMissedElsewhere(t *testing.T) {
	n, l := newLink(t, "kea", 60, hour)
	l.reaches = 0
	n.skip(20 * minute)
	madeUp := n.addLink("kea", "", 0, hour)
	madeUp.clients, madeUp.reaches, madeUp.retired, l.clients, l.retired = l.clients, 0, true, nil, true
	n.staySilent("after the subnet was removed", 2*hour)
}

func TestStallEndsWhenItsRelayIsReplaced(t *testing.T) {
	n := newProvider(t, 0.5)
	l := n.links[0]
	for l.reaches = 0; n.nameStalls() == "[]"; {
		n.advance()
	}
	l.reaches, l.RelayID = 1, "01"
	n.skip(20 * minute)
	n.staySilent("behind the new relay", hour)
}

func TestTrackerLearnsAnewAfterTheClockWentBack(t *testing.T) {
	ahead, n := newProvider(t, 0.5), newNetwork(t, 10*second)
	l := n.addLink("kea", "bng-1", 20, 2*minute)
	n.tracker, n.byLink, n.byLink[l.Link] = ahead.tracker, ahead.byLink, l
	n.staySilent("while all renew", 5*minute)
	for l.reaches = 0; n.shareOffline(n.links) < 1; {
		n.advance()
	}
	if got := n.nameStalls(); got != "[link 2001:db8:1::/48]" {
		t.Error(got)
	}
}

func TestHistoryKeepsItsSumsWhileItsBarsWiden(t *testing.T) {
	n := newNetwork(t, 10*second)
	l := n.addLink("kea", "", 10, 2*minute)
	sum := func(counts []uint64) (all uint64) {
		for _, c := range counts {
			all += c
		}
		return all
	}
	for _, want := range []struct{ at, width, span binding.Time }{{5 * minute, 10 * second, 5 * minute}, {30 * minute, minute, 30 * minute}, {9 * hour, 6 * minute, 6 * hour}} {
		n.staySilent("while all renew", monday+want.at-n.now)
		h := n.tracker.History(func(p Place) bool { return p == l.Place })
		if came, due := sum(h.GetCame()), uint64(10*want.span/minute); binding.Time(h.GetWidthMs()) != want.width || came > due || came < due-10-due/20 || sum(h.GetMissed()) > 0 {
			t.Errorf("after %d min: %v, want %d renewals", want.at/minute, h, due)
		}
	}
	for l.reaches = 0; n.shareOffline(n.links) < 1; {
		n.advance()
	}
	if h := n.tracker.History(func(Place) bool { return true }); sum(h.GetMissed()) != 10 {
		t.Errorf("after the stall: %v, want 10 missed renewals", h)
	}
}

func TestOneEarlyRenewalIsNoHabit(t *testing.T) {
	n := newNetwork(t, 5*second)
	l := n.addLink("kea", "bng-1", 20, 30*minute)
	for _, pause := range []binding.Time{55 * second, 40 * minute} {
		for _, c := range l.clients {
			c.next = n.now
		}
		n.staySilent("in the first hour", pause)
	}
}

func TestOutageDoesNotDelayWatchingALab(t *testing.T) {
	n := newNetwork(t, 5*second)
	l := n.addLink("kea", "bng-1", 20, minute)
	n.staySilent("at first", 3*minute)
	n.restart()
	n.now += hour
	for _, c := range l.clients {
		c.next = n.now
	}
	n.staySilent("after the outage", 3*minute)
	if usual := n.tracker.groups[l.Place].clients[0].isUsual(); !usual {
		t.Error("a client that has renewed six times is not usual")
	}
}

// The nodes boot with clocks that are ahead, and the agents send all leases again.
func TestJumpOfClusterTimeIsNoRenewal(t *testing.T) {
	n := newNetwork(t, minute)
	l := n.addLink("kea", "bng-1", 200, day)
	n.staySilent("at first", 3*day)
	n.restart()
	n.staySilent("after a restart", minute)
	n.now, n.ahead = n.now+hour, hour
	for _, c := range l.clients {
		c.last, c.heard, c.next = c.last+hour, c.heard+hour, c.next+hour
	}
	n.staySilent("after the jump", 2*day)
	if r := n.report(); r.GetMissed() != 0 || r.GetWatched() != 200 {
		t.Errorf("%d renewals were missed, and %d clients are watched; want 0 and 200", r.GetMissed(), r.GetWatched())
	}
}
