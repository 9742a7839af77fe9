package renewals

import (
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
)

func TestMovedClientsAreUsualAtTheirNewPlace(t *testing.T) {
	for _, restart := range []bool{false, true} {
		n, from := newLink(t, "kea4", 60, hour)
		if restart {
			n.restart()
			n.advance()
		}
		to := n.addLink("dhcpd", "bng-2", 0, hour)
		n.move(40, from, to)
		n.staySilent("after the move", 2*hour)
		for l, clients := range map[*simulatedLink]uint64{from: 20, to: 40} {
			l.reaches = 0
			n.skip(hour)
			n.wantMissing("after a cut", l, clients, clients)
			l.reaches = 1
		}
	}
}

func TestOfflineClientsMayComeBackElsewhere(t *testing.T) {
	n, from := newLink(t, "kea", 60, hour)
	from.reaches = 0
	n.skip(2 * day)
	n.wantMissing("before the move", from, 60, 60)
	n.move(60, from, n.addLink("kea", "bng-2", 0, hour))
	n.staySilent("after the move", 2*hour)
}

func TestMovedClientsReplaceNobody(t *testing.T) {
	n, from := newLink(t, "kea", 60, hour)
	to := n.addLink("kea", "bng-2", 40, hour)
	n.skip(day + hour)
	for _, c := range to.clients {
		c.leave()
	}
	n.move(60, from, to)
	n.skip(50 * minute)
	n.wantMissing("after the move", to, 40, 100)
}

func TestNewDevicesReplaceTheOld(t *testing.T) {
	n, l := newLink(t, "kea", 60, hour)
	for _, c := range l.clients {
		c.leave()
		l.clients = append(l.clients, &client{id: n.newID(), next: n.now + minute, timer: 1})
		n.staySilent("during the exchange", 2*minute)
	}
	n.staySilent("afterwards", 2*day)
}

func TestGuestsWithShortLeasesAreNoLoss(t *testing.T) {
	n := newNetwork(t, 5*second)
	for i, c := range n.addLink("kea4", "shop", 600, minute).clients {
		c.on = binding.Time(i) * 2 * second
		c.off = c.on + 10*second + n.within(2*minute)
	}
	n.staySilent("until all have left", 30*minute)
}

func TestServerThatIsOffKeepsNoMovedClients(t *testing.T) {
	n, from := newLink(t, "dhcpd", 60, hour)
	to := n.addLink("kea4", "bng-1", 0, hour)
	n.away["dhcpd"] = n.now
	n.move(60, from, to)
	if n.staySilent("after the move", 2*hour); len(n.report().GetUnseen()) > 0 {
		t.Error(n.report())
	}
	to.reaches = 0
	n.skip(hour)
	n.wantMissing("after a cut", to, 60, 60)
}

func TestGuestsEndNoFinding(t *testing.T) {
	n, l := newLink(t, "kea", 60, hour)
	for _, c := range l.clients[:30] {
		c.leave()
	}
	for range 5 {
		l.clients = l.clients[:60]
		for range 70 {
			l.clients = append(l.clients, &client{id: n.newID(), on: 9 * hour, off: 17 * hour, timer: 1})
		}
		for range 24 {
			if n.skip(hour); n.nameStalls() == "[]" {
				t.Fatalf("no finding on day %d", (n.now-monday)/day)
			}
		}
	}
}

func TestRoamingGuestsAreNotRememberedAfterARestart(t *testing.T) {
	n, from := newLink(t, "kea", 60, hour)
	n.restart()
	for range 10 {
		from.clients = append(from.clients, &client{id: n.newID(), on: 9 * hour, off: 17 * hour, timer: 1})
	}
	n.staySilent("until noon", 10*hour)
	n.move(10, from, n.addLink("kea", "bng-2", 0, hour))
	n.staySilent("after they have gone home", 12*hour)
}

func TestNewcomersReplaceOnlyClientsOfTheirLine(t *testing.T) {
	n, l := newLink(t, "kea", 60, hour)
	for i, c := range l.clients {
		c.line = uint64(i + 1)
	}
	n.advance()
	exchange := func(clients []*client, linesAway uint64) {
		for _, c := range clients {
			c.leave()
			l.clients = append(l.clients, &client{id: n.newID(), line: c.line + linesAway, next: n.now + minute, timer: 1})
		}
	}
	exchange(l.clients[:30], 0)
	n.staySilent("with new devices on the same lines", 2*day)
	exchange(l.clients[30:60], 100)
	n.skip(hour)
	n.wantMissing("with newcomers on other lines", l, 30, 90)
}
