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
		l.clients = append(l.clients, &client{id: n.random.Uint64(), next: n.now + minute, timer: 1})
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
