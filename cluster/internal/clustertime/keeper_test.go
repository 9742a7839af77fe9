package clustertime

import (
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
)

func TestLagNeedsEarlierReadingsAndTheWallClock(t *testing.T) {
	const start, s = binding.Time(1_800_000_000_000), time.Second
	for name, tc := range map[string]struct{ behind, wallAhead, want time.Duration }{
		"all is well":                      {},
		"the disks have become slow":       {behind: 4 * s, want: 4 * s},
		"the wall clock is ahead":          {wallAhead: 4 * s},
		"both":                             {behind: 4 * s, wallAhead: time.Hour, want: 4 * s},
		"cluster time follows slow clocks": {behind: 4 * s, wallAhead: -5 * s},
		"more than a leader may step":      {behind: 30 * s, want: carriedLag},
	} {
		var none *carried
		c := none.next(start.Add(s), s).next(start.Add(100*s-tc.behind), 100*s)
		if got := c.lag(start.Add(200*s+tc.wallAhead), 200*s); got != tc.want {
			t.Errorf("%s: the lag is %v, want %v", name, got, tc.want)
		}
	}
}

func TestBothStepsOfANewLeaderShareOneLimit(t *testing.T) {
	for ahead, want := range map[binding.Time]binding.Time{4000: 4000, 5000: 0} {
		s := newStamper(0, 0)
		s.madeUp = 6 * time.Second
		s.catchUp(ahead, agreed, time.Minute, 0)
		if got := s.stamp(0); got != want {
			t.Errorf("with wall clocks %d ms ahead, the second step is %d ms, want %d", ahead, got, want)
		}
	}
}
