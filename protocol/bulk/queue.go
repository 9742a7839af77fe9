package bulk

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"sync/atomic"
	"time"
)

const (
	// queryGrace is how long those who wait leave its place to a connection whose query is on its way. Without it the connections of a
	// crowd would close each other before any of them is read.
	queryGrace = 500 * time.Millisecond
	// queueCheck is how often the queue looks for what no event reports: the end of a wait or a grace, a silent peer.
	queueCheck = 20 * time.Millisecond
	// waitingInput is after how many octets a waiting connection is no longer read.
	waitingInput = 1 << 10
)

// refusedGone says that the requestor closed its connection while it waited.
const refusedGone = "gone"

// waiter is a connection of a known requestor that has no place yet.
type waiter struct {
	conn  *conn
	who   identity
	since time.Time
	done  chan struct{} // closed when it has left the queue
	why   string        // it got no place; valid after done
}

// queue holds the waiters in the order of their arrival. admission.mu guards waiters and of.
type queue struct {
	waiters []*waiter
	of      map[requestorKey]int
	length  atomic.Int32
	wake    chan struct{} // one token: a waiter may be able to leave
}

// check makes serveQueue look at the waiters, if there are any. It takes no lock.
func (q *queue) check() {
	if q.length.Load() > 0 {
		signal(q.wake)
	}
}

// request gives a known requestor's connection a place, or else puts it into the queue, or else returns why it is refused. mu is held.
func (a *admission) request(c *conn, who identity, by *rules) (_ *waiter, why string) {
	config, q := &by.config, &a.queue
	own := orDefault(who.entry.MaxConnections, config.MaxConnectionsPerRequestor)
	r := a.requestors[who.key]
	open := 0
	if r != nil {
		open = r.connections
	}
	// Waiting does not extend a requestor's own limit. One that is not below the node's is reached only when the node is full.
	if own < config.MaxConnections && open+q.of[who.key] >= own && (open == 0 || !a.makeRoom(r, by, false)) {
		return nil, refusedRequestor
	}
	waits := config.MaxWaiting > 0 && !a.closed
	if len(q.waiters) == 0 {
		if why = a.place(c, who, by, waits); why == "" || !waits {
			return nil, why
		}
	}
	if len(q.waiters) >= config.MaxWaiting || q.of[who.key] >= (config.MaxWaiting+1)/2 {
		return nil, a.limitOf(who, by)
	}
	w := &waiter{conn: c, who: who, since: time.Now(), done: make(chan struct{})}
	q.waiters = append(q.waiters, w)
	q.of[who.key]++
	c.server.metrics.waiting.Inc()
	if q.length.Add(1) == 1 {
		q.check()
	}
	return w, ""
}

// limitOf returns the limit that keeps a requestor out of a full node. mu is held.
func (a *admission) limitOf(who identity, by *rules) string {
	if r := a.requestors[who.key]; r != nil && r.full(who, by) {
		return refusedRequestor
	}
	return refusedLimit
}

// serveQueue gives places to waiters until ctx ends.
func (s *Server) serveQueue(ctx context.Context) {
	for {
		var again <-chan time.Time
		if s.admission.advance(s) {
			again = time.After(queueCheck)
		}
		select {
		case <-s.admission.queue.wake:
		case <-again:
		case <-ctx.Done():
			return
		}
	}
}

// advance admits waiters from the front of the queue, and refuses those that have waited too long. It reports
// whether any are left.
func (a *admission) advance(s *Server) (left bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	by := s.rules.Load()
	for len(a.queue.waiters) > 0 {
		w := a.queue.waiters[0]
		why := a.place(w.conn, w.who, by, true)
		// A reload may have lowered its own limit. Then others must not wait behind it for places that are free.
		own := why == refusedRequestor && orDefault(w.who.entry.MaxConnections, by.config.MaxConnectionsPerRequestor) < by.config.MaxConnections
		if why != "" && !own && time.Since(w.since) < by.config.MaxWait {
			return true
		}
		a.release(0, why)
	}
	return false
}

// release takes the waiter at index i out of the queue: with a place if why is empty. mu is held.
func (a *admission) release(i int, why string) {
	q := &a.queue
	w, c := q.waiters[i], q.waiters[i].conn
	q.waiters = slices.Delete(q.waiters, i, i+1)
	q.length.Add(-1)
	if q.of[w.who.key]--; q.of[w.who.key] == 0 {
		delete(q.of, w.who.key)
	}
	now := time.Now()
	c.server.metrics.waiting.Dec()
	c.server.metrics.waited.Observe(now.Sub(w.since).Seconds())
	c.mu.Lock()
	c.released, c.idleSince, c.frameSince = true, now, time.Time{}
	if c.unread { // one that has sent nothing gets no second grace: a flood of those must not slow the queue
		c.quietSince = now
	}
	c.armRead(now)
	c.mu.Unlock()
	w.why = why
	close(w.done)
}

// reconsiderQueue applies new rules to the waiters. If there are too many now, the newest are refused.
func (a *admission) reconsiderQueue(now *rules) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for i := 0; i < len(a.queue.waiters); {
		w := a.queue.waiters[i]
		switch who, known := now.identify(w.conn.peer.Addr(), w.who.names); {
		case !known:
			a.release(i, refusedStranger)
		case i >= now.config.MaxWaiting:
			a.release(i, a.limitOf(w.who, now))
		default:
			w.who.entry = who.entry
			i++
		}
	}
	a.queue.check()
}

// withdraw takes w out of the queue, if it is still there, because its connection has ended.
func (a *admission) withdraw(w *waiter) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if i := slices.Index(a.queue.waiters, w); i >= 0 {
		a.release(i, refusedGone)
	}
}

// listen reads the first octets of a waiting connection into its inbox, to see when the requestor leaves. A requestor that closes its
// sending side after a query still wants the answer.
func (w *waiter) listen() {
	c := w.conn
	for got := 0; got < waitingInput; {
		n, err := c.socket.Read(c.inbox.space())
		if got += n; n > 0 {
			c.arrived(n)
		}
		switch {
		case err == nil:
			continue
		case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, io.EOF) && got > 0:
		default:
			c.server.admission.withdraw(w)
		}
		return
	}
}

// wait returns when w has left the queue, and why it got no place, if so.
func (w *waiter) wait() (why string) {
	c := w.conn
	select {
	case <-w.done:
	case <-c.ctx.Done():
		c.server.admission.withdraw(w)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.released = false
	return w.why
}

// needed reports whether the connection keeps its place against a waiter although no query runs: its last answer is not with the kernel
// yet, or a query is on its way. mu is held.
func (c *conn) needed() bool {
	return len(c.queries) > 0 || (c.fresh || c.unread) && time.Since(c.quietSince) < queryGrace
}
