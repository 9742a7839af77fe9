package feed

import (
	"sync"
	"time"
)

// watchdog ends a session when the node takes too long to answer. The timer starts at once, because the node must first send its welcome.
type watchdog struct {
	mu             sync.Mutex
	after          time.Duration
	awaitingAnswer func() bool
	timer          *time.Timer
}

func newWatchdog(after time.Duration, awaitingAnswer func() bool, onTimeout func()) *watchdog {
	return &watchdog{after: after, awaitingAnswer: awaitingAnswer, timer: time.AfterFunc(after, onTimeout)}
}

// update restarts the timer if an answer is outstanding, and stops the timer otherwise. It calls awaitingAnswer with the lock held. Without
// the lock, concurrent calls from the sender and the receiver could stop the timer while an answer is outstanding.
func (d *watchdog) update() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.awaitingAnswer() {
		d.timer.Reset(d.after)
	} else {
		d.timer.Stop()
	}
}

// stop stops the timer permanently.
func (d *watchdog) stop() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.awaitingAnswer = func() bool { return false }
	d.timer.Stop()
}
