package renewals

import (
	"fmt"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
)

// newLink returns a network with one link, whose clients are usual and renew one after the other.
func newLink(t *testing.T, source string, clients int, valid binding.Time) (*network, *simulatedLink) {
	n := newNetwork(t, max(valid/500, minute))
	l := n.addLink(source, "bng-1", clients, valid)
	for i, c := range l.clients {
		c.next = n.now + (binding.Time(i)*valid/2+n.within(valid/2))/binding.Time(clients)
	}
	n.staySilent("at first", day+2*valid)
	return n, l
}

// wantMissing requires one finding, about a link.
func (n *network) wantMissing(when string, l *simulatedLink, missing, clients uint64) {
	n.t.Helper()
	if s := n.report().GetStalls(); len(s) != 1 || s[0].GetSubject() != l.Link.String() || s[0].GetLate() != missing || s[0].GetClients() != clients {
		n.t.Fatalf("%s: %v, want %d of %d missing on %s", when, s, missing, clients, l.Link)
	}
}

// With -v, this test prints how long it takes until each fault is reported. The table in internal/dev/bench/README.md shows these times.
func TestLossIsNamedInTimeAndLasts(t *testing.T) {
	for _, fault := range []struct {
		name           string
		drops, deletes bool
		before         float64 // this share is offline
	}{{"cut off", false, false, 0.1}, {"no replies", true, false, 0.1}, {"taken away", false, true, 1.0 / 3}} {
		for _, reaches := range []float64{0, 0.5} {
			for _, source := range []string{"kea", "kea4"} {
				for _, valid := range []binding.Time{hour, day, 7 * day} {
					t.Run(fmt.Sprintf("%s/%v/%s/%dh", fault.name, 1-reaches, source, valid/hour), func(t *testing.T) {
						n, l := newLink(t, source, 200, valid)
						began, lost := n.now, uint64(200*(1-reaches))
						for l.rfcTimers, l.drops, l.deletes, l.reaches = true, fault.drops, fault.deletes, reaches; n.nameStalls() == "[]"; {
							if n.advance(); n.shareOffline(n.links) >= fault.before {
								t.Fatalf("%.2f are offline before it is named", n.shareOffline(n.links))
							}
						}
						t.Logf("named after %.2f h, with %.2f offline", float64(n.now-began)/float64(hour), n.shareOffline(n.links))
						for n.now < began+max(valid, day)+n.step {
							if n.advance(); n.nameStalls() == "[]" {
								t.Fatalf("the finding has ended after %d min", (n.now-began)/minute)
							}
						}
						n.wantMissing("when all have run out", l, lost, 200)
						if s := n.report().GetStalls()[0]; s.GetOffline() != lost || (s.GetDeleted() == lost) != fault.deletes {
							t.Error(s)
						}
						l.reaches = 1
						for _, c := range l.clients {
							c.next = max(c.next, n.now)
						}
						n.skip(20 * minute)
						n.staySilent("after the cure", valid)
					})
				}
			}
		}
	}
}

func TestBadDaysDoNotBlindALink(t *testing.T) {
	n, l := newLink(t, "kea", 60, hour)
	for range 4 {
		for _, l.dark = range []bool{true, false} {
			n.skip(3 * hour)
		}
	}
	n.staySilent("after the power cuts", minute)
	l.reaches = 0.5
	n.skip(hour)
	n.wantMissing("an hour later", l, 30, 60)
}

func TestClientsThatBeginToLeaveAtNightStopBeingUsual(t *testing.T) {
	n, l := newLink(t, "kea", 60, hour)
	for _, c := range l.clients {
		c.on, c.off = 8*hour, 17*hour
	}
	n.skip(maxBadDays * day)
	n.staySilent("from then on", 2*day)
}

func TestSingleLeaversMakeNoWarningCritical(t *testing.T) {
	n, l := newLink(t, "kea", 200, 4*hour)
	l.clients[0].leave()
	l.clients[1].leave()
	n.staySilent("after two have left", 10*hour)
	began := n.now
	l.reaches = 0
	n.skip(50 * minute)
	if s := n.report().GetStalls(); len(s) != 1 || s[0].GetOffline() != 2 || binding.Time(s[0].GetOfflineMs()) < began+2*hour-minute {
		t.Fatal(s)
	}
	n.skip(3 * hour)
	if s := n.report().GetStalls()[0]; (binding.Time(s.GetOfflineMs())-began-2*hour)/(5*minute) != 0 {
		t.Errorf("the fault began at %d, and the stall is %v", began, s)
	}
}

func TestReleasesOfAShortPowerCutAreNoLoss(t *testing.T) {
	n, l := newLink(t, "kea", 60, day)
	n.step = minute
	for _, c := range l.clients {
		c.valid, c.next = 0, n.now+4*minute
	}
	n.staySilent("while they restart", day)
}

func TestRouterWithoutItsPrefixIsMissing(t *testing.T) {
	n := newNetwork(t, 10*second)
	l := n.addLink("kea", "", 0, minute)
	for i := range 20 {
		if n.now += n.step; i == 17 {
			n.restart()
		}
		for id := range uint64(10) {
			n.tracker.GroupAt(l.Place, n).Count(Lease{ID: id, Last: n.now, Valid: 60, Delegated: i < 10})
		}
		n.tracker.FinishCount(n.now, 10, n)
	}
	n.wantMissing("with only an address each", l, 10, 10)
	if s := n.report().GetStalls()[0]; s.GetTimely() == 0 {
		t.Errorf("the cure would be to remove the subnet: %v", s)
	}
}

func TestUnseenSourceIsReportedWhenItsLeasesRunOut(t *testing.T) {
	n, l := newLink(t, "kea", 60, hour)
	l.reaches, n.away["kea"] = 0, n.now
	if n.staySilent("at first", 30*minute); len(n.report().GetUnseen()) > 0 {
		t.Error(n.report())
	}
	n.staySilent("later", day)
	if s := n.report().GetUnseen(); len(s) != 1 || s[0].GetSubject() != "kea" || s[0].GetLate() != 60 {
		t.Error(s)
	}
	delete(n.away, "kea")
	n.advance()
	n.wantMissing("when the agent is back", l, 60, 60)
}

func TestEachClientIsLateByItsOwnInterval(t *testing.T) {
	for _, tc := range []struct{ routers, modems, before binding.Time }{
		{hour, 8 * hour, 2 * day},
		{2 * minute, 260 * second, 150 * second}, // half of the routers have renewed only once
	} {
		n := newNetwork(t, tc.routers/60)
		routers, modems := n.addLink("kea", "cmts", 40, tc.routers), n.addLink("kea", "cmts", 60, tc.modems)
		modems.Place = routers.Place
		for i, c := range routers.clients {
			c.next = n.now + binding.Time(i)*tc.routers/80
		}
		for _, c := range modems.clients {
			c.next = n.now + n.within(tc.routers/20)
		}
		n.staySilent("before the fault", tc.before)
		for routers.reaches = 0; n.shareOffline(n.links[:1]) < 0.1; {
			n.advance()
		}
		if s := n.report().GetStalls(); len(s) != 1 || binding.Time(s[0].GetIntervalMs()) != tc.routers/2 {
			t.Errorf("%v: %v when a tenth is offline, want one stall with the routers' interval", tc, s)
		}
	}
}
