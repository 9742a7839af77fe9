package bulk

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/protocol/querylog"
)

// maxAwaited bounds the answers of one connection that wait to be recorded. Further ones count as repetitions of the last.
const maxAwaited = 256

// transit is what the kernel knows of the octets written to a connection. They include those of TLS. For a socket that does not tell,
// it is the zero value, by which everything has arrived.
type transit struct {
	written, acked uint64
	losing         bool // the kernel has had to try again, and has got no acknowledgement since
	closed         bool // no acknowledgement can come any more
	resetAtEnd     bool // the peer has reset the connection when everything had been sent, and nothing seemed lost
}

// delivery keeps answers out of the log of queries until the requestor has acknowledged them. Sending never waits for it.
type delivery struct {
	stuck atomic.Bool // octets have waited for watchEvery, and none was acknowledged

	mu sync.Mutex
	transit
	moved   time.Time // when the peer last acknowledged something, or had nothing to acknowledge
	awaited []*query  // written completely, the oldest first
}

// measure asks the kernel, and records the answers that have arrived. delivery.mu is held.
func (c *conn) measure(now time.Time) {
	d := &c.delivery
	if t, ok := transitOf(c.socket); ok {
		if t.acked != d.acked || d.acked >= d.written {
			d.moved = now
		}
		d.transit = t
	}
	c.recordArrived(now)
}

// recordArrived records the answers that were acknowledged at the last measurement. delivery.mu is held.
func (c *conn) recordArrived(now time.Time) {
	d, n := &c.delivery, 0
	for ; n < len(d.awaited) && d.awaited[n].end <= d.acked; n++ {
		q := d.awaited[n]
		if q.missed { // the success must be newer than the failure
			q.outcome.Last, q.outcome.Took = now, now.Sub(q.arrived)
		}
		c.server.config().Queries.Add(q.from, &q.outcome)
	}
	d.awaited = slices.Delete(d.awaited, 0, n)
}

// hasAllArrived reports whether the peer had acknowledged all written data at the last measurement. It returns false before the first measurement.
func (d *delivery) hasAllArrived() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.written > 0 && d.acked >= d.written && len(d.awaited) == 0
}

// position returns how many octets have been written to the connection.
func (c *conn) position() uint64 {
	if c.server.config().Queries == nil {
		return 0
	}
	c.delivery.mu.Lock()
	defer c.delivery.mu.Unlock()
	c.measure(time.Now())
	return c.delivery.written
}

// recordOnArrival records a complete or partial answer as soon as the requestor has acknowledged q.end.
func (c *conn) recordOnArrival(q *query, now time.Time) {
	d := &c.delivery
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.awaited) == maxAwaited {
		last := d.awaited[maxAwaited-1]
		last.end, last.outcome.Count = q.end, max(last.outcome.Count, 1)+1
		return
	}
	d.awaited = append(d.awaited, q)
	c.recordArrived(now)
}

// arrival says how much of an answer the requestor has. mu is held.
func (d *delivery) arrival(q *query) string {
	switch {
	case d.acked <= q.start && d.losing:
		return "nothing of the answer has arrived: check the MTU and the filters on the way back to the requestor"
	case d.acked <= q.start:
		return "nothing of the answer has arrived: the requestor did not wait for it, or the MTU or a filter on the way back stops it"
	case q.end == 0:
		return fmt.Sprintf("%d octets of the answer have arrived", d.acked-q.start)
	}
	return fmt.Sprintf("%d of the answer's %d octets have arrived", min(d.acked, q.end)-q.start, q.end-q.start)
}

// withArrival adds to the reason why an answer has ended how much of it has arrived, if octets are missing.
func (d *delivery) withArrival(reason string, q *query) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.acked >= d.written || q.joined && !d.losing {
		return reason
	}
	return reason + "; " + d.arrival(q)
}

// recordMissed records, once, that answers have not arrived. They still may. delivery.mu is held.
func (c *conn) recordMissed(queries []*query, why string, now time.Time) {
	for _, q := range queries {
		if o := q.outcome; !q.missed && o.Kind != 0 {
			q.missed = true
			o.End, o.Reason, o.Last, o.Took = querylog.CutOff, why+"; "+c.delivery.arrival(q), now, now.Sub(q.arrived)
			c.server.config().Queries.Add(q.from, &o)
		}
	}
}

// checkDelivery records the answers that have arrived, and those that are held up. The sender passes those that it is still writing.
// The result is whether an answer is on its way, and the peer has acknowledged something within peerTimeout.
func (c *conn) checkDelivery(now time.Time, writing ...*query) bool {
	d, config := &c.delivery, c.server.config()
	if config.Queries == nil {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	c.measure(now)
	waited := now.Sub(d.moved)
	if stuck := d.acked < d.written && waited >= watchEvery; d.stuck.Swap(stuck) != stuck {
		c.Wake() // a subscription records its delay
	}
	switch {
	case d.losing && waited >= peerTimeout:
		c.recordMissed(slices.Concat(d.awaited, writing), "the requestor does not acknowledge what is sent", now)
	case waited >= config.DataTimeout:
		c.recordMissed(d.awaited, errStalled.Error(), now)
	}
	return len(d.awaited) > 0 && waited < peerTimeout && !d.closed
}

// awaitDelivery keeps the socket while answers are on their way, for a requestor may close its half and then read. The kernel has no
// event for an acknowledgement.
func (c *conn) awaitDelivery() {
	for pause := time.Millisecond; c.checkDelivery(time.Now()) && !c.server.isDraining(); pause = min(2*pause, watchEvery/10) {
		<-time.After(pause)
	}
}

// endDelivery records the answers that are still awaited when the socket is closed.
func (c *conn) endDelivery(wasReset bool) {
	d, now := &c.delivery, time.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	c.measure(now)
	switch {
	case wasReset && d.resetAtEnd: // a requestor that reads everything and resets never sends its delayed acknowledgement
		d.acked = d.written
		c.recordArrived(now)
	case wasReset || d.closed || d.losing || now.Sub(d.moved) >= peerTimeout:
		c.recordMissed(d.awaited, "the connection has ended", now)
	}
	// Otherwise the server is in a hurry, and the kernel sends the rest: nobody will know whether it arrives.
	d.awaited, d.closed = nil, true
}
