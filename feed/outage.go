package feed

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

const (
	// outageLogInterval is how often the log repeats that an outage continues.
	outageLogInterval = time.Minute
	// outagePatience is how long the agent waits for a node before it logs that it waits. It only knows the reason when it has tried every
	// node.
	outagePatience = 5 * time.Second
)

// outageLog tells the log of the times in which no node takes anything: when one begins, once in a while that it lasts, and when it is
// over. What each address answers every few seconds meanwhile is for debugging.
type outageLog struct {
	advice string // for the operator: what to do about an outage

	mu    sync.Mutex
	since time.Time // when the outage began: at the first attempt or failure; zero: there is none
	told  time.Time // when the log was told last; zero: not yet
}

// begin notes that the agent begins to look for a node for the first time.
func (o *outageLog) begin(now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.since = now
}

// silent logs that the agent has had no session for some time, unless that was logged already. It is called repeatedly while the agent
// waits.
func (o *outageLog) silent(log *slog.Logger, node string, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.since.IsZero() || !o.told.IsZero() || now.Sub(o.since) < outagePatience {
		return
	}
	log.Warn("waiting for a node of the cluster to accept the feed; keeping changes until one does. "+o.advice, "node", node, "for", now.Sub(o.since).Round(time.Millisecond))
	o.told = now.Add(-outageLogInterval) // so that the reason is logged as soon as it is known
}

// failed logs that the agent's session with a node ended, or did not come about. all says that every address had its turn
// since something was acknowledged.
func (o *outageLog) failed(log *slog.Logger, all bool, w *window, err error, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.since.IsZero() {
		o.since = now
	}
	level, text := slog.LevelDebug, "no session with this node; trying the next address"
	switch {
	case !all && o.told.IsZero():
		level = slog.LevelInfo
	case !all: // known
	case o.told.IsZero():
		level, text = slog.LevelWarn, "no node of the cluster accepts the feed; keeping changes until one does. "+o.advice
	case now.Sub(o.told) >= outageLogInterval:
		level, text = slog.LevelWarn, "still no node of the cluster accepts the feed"
	}
	if level == slog.LevelWarn {
		o.told = now
	}
	changes, octets := w.waiting()
	log.Log(context.Background(), level, text, "error", plain(err.Error()), "for", now.Sub(o.since).Round(time.Millisecond), "waiting", changes, "octets", octets, "room", w.limit)
}

// upgrade logs that the cluster does not take IPv4.
func (o *outageLog) upgrade(log *slog.Logger, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.since.IsZero() {
		o.since = now
	}
	if now.Sub(o.told) >= outageLogInterval {
		o.told = now
		log.Warn("keeping the leases until the cluster has been upgraded; the agent then goes on by itself", "error", ErrNeedsUpgrade)
	}
}

// over tells that a node has the feed, and whatever it owes is acknowledged or begins to be.
func (o *outageLog) over(log *slog.Logger, node string, w *window, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.told.IsZero() {
		changes, _ := w.waiting()
		log.Info("the cluster accepts the feed again", "node", node, "after", now.Sub(o.since).Round(time.Millisecond), "waiting", changes)
	}
	o.since, o.told = time.Time{}, time.Time{}
}
