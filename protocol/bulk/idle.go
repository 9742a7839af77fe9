package bulk

import (
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/protocol/active"
)

// Silent connections are kept for their peers' sake, who may come back. What they hold is free for whoever needs it, and of old state
// they may keep only this part of what others may: an answer that ends by it tells its requestor, when that comes back, to ask again.
const silentShare = 16

// isSilent reports whether the peer of the TCP connection has acknowledged nothing for so long that others go before.
func (c *conn) isSilent() bool { return time.Duration(c.silence.Load()) >= peerTimeout }

// news tells that a subscription may have something to tell. A silent subscriber is sent one buffer, for TCP to try again until there is a
// way. What changes after that is not held in memory for it: it is told from the state as soon as the subscriber answers.
type news struct {
	atomic.Bool
	held atomic.Bool // that buffer was sent
}

// Load reports whether there may be something to tell the subscriber of this TCP connection now.
func (n *news) Load() bool { return n.Bool.Load() && !n.held.Load() }

// spare returns since when others could do without the TCP connection: no query has run, or its peer has been silent. ok is
// false when it is in use. For a patient newcomer, one that can wait, it is also in use just before and after a query.
func (c *conn) spare(patient bool) (since time.Time, ok bool) {
	c.mu.Lock()
	since, ok = c.quietSince, !c.busy() && !c.unsent && !(patient && c.needed())
	c.mu.Unlock()
	if !ok && c.isSilent() {
		return time.Now().Add(-time.Duration(c.silence.Load())), true
	}
	return since, ok
}

// abandon gives the peer of a TCP connection up if it is silent, and reports whether it did.
func (c *conn) abandon() bool {
	if !c.isSilent() {
		return false
	}
	c.giveUp()
	return true
}

// viewLimits is how many octets of old state an answer over TCP may keep in memory, by itself and with those that began
// later.
func (c *conn) viewLimits() (pinned, kept int64) {
	pinned, kept = c.server.config().MaxViewPinned, c.server.config().MaxViewsKept
	if c.isSilent() {
		return pinned / silentShare, kept / silentShare
	}
	return pinned, kept
}

// holdsQuery reports whether a silent peer of a TCP connection has a query running, which counts for its requestor.
func (c *conn) holdsQuery() bool {
	c.mu.Lock()
	holds := c.ending != "" || len(c.queries) > 0 // also while the end of its answer waits to be sent
	c.mu.Unlock()
	return holds && c.isSilent()
}

// join takes a place among the subscriptions over TCP, or returns why there is none. The longest silent subscriber makes
// room.
func (c *conn) join() (why string) {
	for {
		why = c.server.hub.Join(c, &c.requestor.subscriptions, c.entry.MaxSubscriptions)
		var of *requestor
		if why == active.RefusedRequestor {
			of = c.requestor
		}
		if why == "" || !c.server.admission.unsubscribe(of) {
			return why
		}
	}
}

// unsubscribe gives up the TCP connection of the longest silent subscriber, of one requestor if r is not nil, and reports
// whether there was one.
func (a *admission) unsubscribe(r *requestor) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.checkSubscribers()
	var longest *conn
	for c := range a.conns {
		if (r == nil || c.requestor == r) && c.isSilent() && c.subscribed() && (longest == nil || c.silence.Load() > longest.silence.Load()) {
			longest = c
		}
	}
	if longest == nil {
		return false
	}
	longest.giveUp()
	a.forget(longest)
	a.leaving[longest] = struct{}{}
	longest.server.hub.Leave(longest, &longest.requestor.subscriptions)
	return true
}
