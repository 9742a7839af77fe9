package relays

import (
	"sync/atomic"
	"time"
)

// A count of a million leases keeps a processor busy for a third of a second. So it works in steps, and rests between them. runtime.Gosched
// would not do: it looks for no packets, and leaves nothing to other processes.
const (
	stepTime      = 300 * time.Microsecond
	restFactor    = 3   // how many times as long as it works a count rests
	clientsAtOnce = 128 // between two looks at the clock
)

// pacer makes a count give way to queries.
type pacer struct {
	hurries        bool          // if true, the count never pauses
	awaited        *atomic.Int32 // the number of commands that wait for the count; while it is above 0, the count does not pause; may be nil
	step           time.Time     // when the current period of work began
	worked, rested time.Duration
}

// GiveWay rests if the present step is over. On a busy machine rests last too long, and then it leaves some out.
func (p *pacer) GiveWay() {
	worked := time.Since(p.step)
	isAwaited := p.awaited != nil && p.awaited.Load() > 0
	if p.hurries || isAwaited || worked < stepTime {
		return
	}
	if p.worked += worked; p.rested < 2*restFactor*p.worked {
		time.Sleep(restFactor * stepTime)
	}
	now := time.Now()
	p.step, p.rested = now, p.rested+now.Sub(p.step)-worked
}
