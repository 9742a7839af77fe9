package pages

import (
	"context"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
)

// Kea answers no client while it builds a page: about 6 ms for 200 leases in Kea 2.2, or half a second for 18,000. So the pauses take most of a
// resync's time. If clients are active, Kea spends at most a fifth of its time on pages. If not, the pauses are short: a client that comes then
// waits for one page, and the long pauses begin within eight pages. TestPagesBesideClients measures 3.5 s with long pauses, and 1.1 s with short ones.
const (
	busyPause    = 4           // times as long as the page took
	idlePause    = 0.25        // likewise, if no client is active
	LongestPause = time.Second // between pages
	IdleLook     = 8           // pages from one check for clients to the next: Kea logs each command
)

// PagePace computes the pauses between the pages of one resync.
type PagePace struct {
	Control     *control.Control
	Served      bool  // an HA partner may wait for Kea, so it never counts as idle
	noStatistic bool  // Kea does not return its count of messages
	received    int64 // messages of clients, as of the last page
	known       bool  // whether received is known
	quiet       bool  // the result of the last check
	Pages       int
}

// Pause returns the pause after a page that took the given time.
func (p *PagePace) Pause(ctx context.Context, took time.Duration) time.Duration {
	factor := float64(busyPause)
	if p.Pages++; p.Pages <= 2 || p.Pages%IdleLook == 0 { // the first result needs two checks
		p.quiet = p.isIdle(ctx)
	}
	if p.quiet {
		factor = idlePause
	}
	return min(time.Duration(factor*float64(took)), LongestPause)
}

// isIdle reports whether Kea has got no message of a client since the last call.
func (p *PagePace) isIdle(ctx context.Context) bool {
	if p.Served || p.noStatistic {
		return false
	}
	n, err := p.Control.Received(ctx)
	if err != nil {
		p.noStatistic = true
		return false
	}
	idle := p.known && n == p.received
	p.received, p.known = n, true
	return idle
}
