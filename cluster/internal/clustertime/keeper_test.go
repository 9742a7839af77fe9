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
