package renewals

import (
	"os"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestDamagedFileCostsItsRest(t *testing.T) {
	tracker := new(Tracker)
	err := tracker.Load(strings.NewReader(`{"link": "192.0.2.0/24", "source": "kea", "interval": 1000, "valid": 2}` + "\n" + `{"link": "19`))
	if err == nil || !strings.Contains(err.Error(), "line 2") || len(tracker.groups) != 1 {
		t.Errorf("%v, and %d groups", err, len(tracker.groups))
	}
}

// Release 0.5.0 wrote the file at noon of the third day of this network.
func TestReleasedFileOpens(t *testing.T) {
	n := newNetwork(t, minute)
	dead, well, office := n.addLink("kea", "bng-1", 60, hour), n.addLink("kea", "bng-2", 60, hour), n.addLink("kea", "bng-3", 60, hour)
	for _, c := range office.clients {
		c.on, c.off = 7*hour+n.within(2*hour), 16*hour+n.within(3*hour)
	}
	n.skip(2*day + 9*hour)
	dead.reaches = 0
	n.skip(3 * hour)
	f, err := os.Open("testdata/ab3d144d.jsonl")
	errtest.Must(t, err)
	defer f.Close()
	n.tracker = new(Tracker)
	errtest.Must(t, n.tracker.Load(f))

	n.advance()
	n.wantMissing("after the upgrade", dead, 60, 60)
	dead.reaches, well.reaches = 1, 0.5
	n.skip(12 * hour)
	n.wantMissing("at midnight", well, 30, 60)
}

func TestRelayThatIsReplacedAfterARestartEndsTheFinding(t *testing.T) {
	n, l := newLink(t, "kea", 60, hour)
	l.reaches = 0
	n.skip(2 * hour)
	n.restart()
	n.skip(2 * maxStall)
	n.wantMissing("two weeks after the restart", l, 60, 60)
	l.reaches, l.RelayID = 1, "01"
	n.skip(20 * minute)
	n.staySilent("behind the new relay", hour)
}

func TestLostRepliesOutlastARestart(t *testing.T) {
	for _, source := range []string{"kea", "kea4"} {
		n, l := newLink(t, source, 60, day)
		for l.rfcTimers, l.drops, l.reaches = true, true, 0; n.shareOffline(n.links) < 0.3; {
			n.advance()
		}
		n.restart()
		for end := n.now + 2*day; n.now < end; {
			if n.advance(); n.nameStalls() == "[]" {
				t.Fatalf("%s: no finding, and %.2f are offline", source, n.shareOffline(n.links))
			}
		}
		l.reaches = 1
		n.skip(20 * minute)
		n.staySilent("after the cure", day)
	}
}

func TestLeasesThatVanishWhileTheNodeIsDown(t *testing.T) {
	for moved, want := range map[int]string{0: "[link 2001:db8:1::/48]", 60: "[]"} {
		n, l := newLink(t, "kea", 60, hour)
		n.restart()
		n.move(moved, l, n.addLink("kea", "bng-2", 0, hour))
		l.clients = nil
		if n.skip(hour); n.nameStalls() != want {
			t.Errorf("%d have moved: %s, want %s", moved, n.nameStalls(), want)
		}
	}
}
