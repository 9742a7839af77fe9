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
	// outageLogDelay is how long the agent waits for a node before it logs that it is waiting. The agent knows the reason only after it has tried
	// every node.
	outageLogDelay = 5 * time.Second
)

// outageLog logs the periods in which no node accepts the feed. It logs the start of an outage, a reminder at intervals, and the end. The
// failed attempts in between are logged at debug level.
type outageLog struct {
	advice string // for the operator: what to do about an outage

	mu         sync.Mutex
	since      time.Time // time of the first attempt or failure; zero: there is no outage
	lastLogged time.Time // when the outage was last logged; zero: not yet
}

// begin records the time of the agent's first attempt to reach a node.
func (o *outageLog) begin(now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.since = now
}

// logWaiting logs that the agent has had no session for some time, unless that was logged already. It is called repeatedly while the agent
// waits.
func (o *outageLog) logWaiting(log *slog.Logger, node string, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.since.IsZero() || !o.lastLogged.IsZero() || now.Sub(o.since) < outageLogDelay {
		return
	}
	log.Warn("waiting for a node of the cluster to accept the feed; keeping changes until one does. "+o.advice, "node", node, "for", now.Sub(o.since).Round(time.Millisecond))
	o.lastLogged = now.Add(-outageLogInterval) // so that the reason is logged as soon as it is known
}

// logFailure logs that a session has ended or could not be opened. all means that every address was tried since the last acknowledgement.
func (o *outageLog) logFailure(log *slog.Logger, all bool, w *window, err error, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.since.IsZero() {
		o.since = now
	}
	level, text := slog.LevelDebug, "no session with this node; trying the next address"
	switch {
	case !all && o.lastLogged.IsZero():
		level = slog.LevelInfo
	case !all: // the outage was already logged
	case o.lastLogged.IsZero():
		level, text = slog.LevelWarn, "no node of the cluster accepts the feed; keeping changes until one does. "+o.advice
	case now.Sub(o.lastLogged) >= outageLogInterval:
		level, text = slog.LevelWarn, "still no node of the cluster accepts the feed"
	}
	if level == slog.LevelWarn {
		o.lastLogged = now
	}
	changes, octets := w.waiting()
	log.Log(context.Background(), level, text, "error", trimGRPCPrefix(err.Error()), "for", now.Sub(o.since).Round(time.Millisecond), "waiting", changes, "octets", octets, "room", w.limit)
}

// end records that the outage is over. If the outage was logged, its end is logged too. end is called when a node acknowledges a batch, or accepts the
// session while no batch is pending.
func (o *outageLog) end(log *slog.Logger, node string, w *window, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.lastLogged.IsZero() {
		changes, _ := w.waiting()
		log.Info("the cluster accepts the feed again", "node", node, "after", now.Sub(o.since).Round(time.Millisecond), "waiting", changes)
	}
	o.since, o.lastLogged = time.Time{}, time.Time{}
}
