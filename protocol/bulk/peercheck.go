package bulk

import (
	"context"
	"net"
	"time"
)

const (
	watchEvery = time.Second
	// peerTimeout is how long a peer may be silent before another connection may take its slot.
	peerTimeout = 5 * time.Second
	// quietPerTurn is roughly how many idle subscribers watchPeers checks in each interval of watchEvery. A subscriber is idle if it has no data in
	// transit. The number is limited because each check costs three system calls.
	quietPerTurn = 256
)

// watchPeers looks after TCP connections whose peers acknowledge nothing, until ctx ends. The way to them may be
// interrupted, by a switchover or while routing converges: then they must be told the rest as soon as there is a way again,
// for a relay that only receives cannot know that it was given up. Or they are gone for good, or the address that they talk
// to has moved to another node. After the data timeout of the RFCs they are given up, and before as soon as somebody needs
// what they hold.
//
// TCP_USER_TIMEOUT alone is not the means: Linux applies it to a peer as well that is there and only has not read for so long, and that
// one has BULK_LQ_DATA_TIMEOUT.
func (s *Server) watchPeers(ctx context.Context) {
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()
	var returned time.Time
	for {
		select {
		case now := <-tick.C:
			s.admission.sweep()
			s.admission.each((*conn).watch)
			returned = s.returnMemory(returned, now)
		case <-ctx.Done():
			return
		}
	}
}

// watch notes for how long the peer of a TCP connection has been silent, and gives it up when that is too long. admission.mu
// is held.
func (c *conn) watch() {
	patience := c.patience()
	if c.quietTurns--; c.hasWritten.Swap(false) || c.quietTurns < 0 {
		c.askKernel(patience)
	}
	if time.Duration(c.silence.Load()) >= patience || c.requestor != nil && c.requestor.waiting.Load() > 0 && c.holdsQuery() {
		c.giveUp()
	}
	if !c.isSilent() && c.news.held.Swap(false) {
		signal(c.wake)
	}
}

// askKernel reads from the kernel what the peer has acknowledged, and for how long the peer has been silent. The caller must hold admission.mu.
func (c *conn) askKernel(patience time.Duration) {
	c.checkDelivery(time.Now())
	if tc, ok := c.socket.(*net.TCPConn); ok {
		c.silence.Store(int64(c.retries.silence(tc, patience)))
	}
	if c.quietTurns = 0; c.subscribed() && c.silence.Load() == 0 && c.delivery.hasAllArrived() {
		c.quietTurns = len(c.server.admission.conns) / quietPerTurn
	}
}

// checkSubscribers asks the kernel at once whether the subscribers still respond. Call it when a new connection needs a slot, because a dead subscriber may
// occupy one. The kernel is asked at most once per watchEvery, however many connections arrive. The caller must hold a.mu.
func (a *admission) checkSubscribers() {
	if time.Since(a.checked) < watchEvery {
		return
	}
	a.checked = time.Now()
	for c := range a.conns {
		if c.subscriber {
			c.askKernel(c.patience())
		}
	}
}

// patience is how long the peer of a TCP connection may acknowledge nothing: what a subscriber or a requestor has to read
// what is sent to it (RFC 7653 6.4, RFC 5460 5.6), and less when the server stops.
func (c *conn) patience() time.Duration {
	switch config := c.server.config(); {
	case c.server.isDraining():
		return peerTimeout
	case c.subscribed():
		return max(peerTimeout, config.Active.DataTimeout)
	default:
		return max(peerTimeout, config.DataTimeout)
	}
}

// giveUp ends the TCP connection at once, whatever it is doing. Nobody is there to be told.
func (c *conn) giveUp() {
	c.end(endReset, "the requestor is gone")
	reset(c.socket)
	c.close()
}
