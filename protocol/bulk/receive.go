package bulk

import (
	"errors"
	"io"
	"os"
	"time"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/querylog"
	"github.com/leasehold/leasehold/protocol/starttls"
)

// errStop says that the receiver must stop reading. The state of the connection has the reason.
var errStop = errors.New("stop receiving")

// Why a message is discarded, beside the reasons of leasequery.
const (
	discardFraming   = "option-framing"
	discardType      = "message-type"
	discardDuplicate = "transaction-id-in-use"
	discardCutShort  = "cut-short"
)

// receive reads messages from the requestor's TCP connection and begins their queries until the requestor closes its sending
// side, the connection ends or the server drains. Queries that came with one read are begun and handed to the sender
// together.
func (c *conn) receive() {
	defer close(c.received)
	err := c.receiveFrames()
	c.handToSender(false)
	c.mu.Lock()
	c.receiving = false
	c.mu.Unlock()
	switch {
	case errors.Is(err, io.EOF) || errors.Is(err, errStop):
		if errors.Is(err, io.EOF) && c.inbox.partial() {
			c.discard(discardCutShort)
		}
		if errors.Is(err, io.EOF) && c.subscribed() {
			c.end(endUnsubscribed, "the requestor closed its side of the connection")
		}
		signal(c.wake)
	case errors.Is(err, starttls.ErrTruncated):
		c.end(endTruncated, "the TCP connection was closed without close_notify")
	case errors.Is(err, starttls.ErrProtocol):
		c.log.Debug("cannot read from a bulk leasequery connection; closing it", "error", err)
		c.end(endTLS, "the requestor sent data that is not TLS")
	default:
		c.log.Debug("cannot read from a bulk leasequery connection; closing it", "error", err)
		c.end(endReset, "the connection failed")
	}
}

func (c *conn) receiveFrames() error {
	for {
		if err := c.awaitRoom(); err != nil {
			return err
		}
		frame, err := c.inbox.next()
		if err != nil {
			c.end(endShortFrame, "received a message shorter than 4 octets")
			return errStop
		}
		if frame == nil {
			c.handToSender(c.inbox.partial())
			if err := c.read(); err != nil {
				return err
			}
			continue
		}
		if err := c.handle(frame); err != nil {
			return err
		}
	}
}

// awaitRoom waits until another query may be read from the TCP connection (RFC 5460 7.3). It returns errStop when none will
// be.
func (c *conn) awaitRoom() error {
	for waited := false; ; waited = true {
		c.mu.Lock()
		stop := c.ending != "" || c.draining
		full := len(c.queries) >= c.maxQueries
		if c.subscription != nil { // other queries are only refused, and reading continues so that the requestor's close is seen
			full = len(c.queries) > c.maxQueries
		}
		if waited && !full && !c.frameSince.IsZero() {
			c.frameSince = time.Now() // the server has not been reading, so this time does not count for the requestor
		}
		c.mu.Unlock()
		if stop {
			return errStop
		}
		if !full {
			return nil
		}
		c.handToSender(true)
		select {
		case <-c.room:
		case <-c.ctx.Done():
			return errStop
		}
	}
}

// read waits for octets on the requestor's TCP connection. A message must be complete within DataTimeout of its first octet;
// a connection without a query may last for IdleTimeout.
func (c *conn) read() error {
	space := c.inbox.space()
	for {
		c.mu.Lock()
		switch {
		case !c.inbox.partial():
			c.frameSince = time.Time{}
		case c.frameSince.IsZero():
			c.frameSince = time.Now()
		}
		c.unread = c.inbox.partial()
		c.armRead(time.Now())
		c.mu.Unlock()
		n, err := c.layer.in.Read(space)
		if n > 0 {
			c.arrived(n)
			return nil
		}
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
		if err := c.overdue(); err != nil {
			return err
		}
	}
}

// arrived records that n octets have come over TCP. Octets that do not complete a message do not extend its time.
func (c *conn) arrived(n int) {
	began := !c.inbox.partial()
	c.inbox.added(n)
	if began {
		c.mu.Lock()
		c.frameSince = time.Now()
		c.unread = true
		c.mu.Unlock()
	}
}

// overdue returns errStop when a deadline of the TCP connection has really passed: since it was set, a query may have begun
// or ended.
func (c *conn) overdue() error {
	now := time.Now()
	c.mu.Lock()
	stop := c.ending != "" || c.draining
	half := !c.frameSince.IsZero() && now.Sub(c.frameSince) >= c.server.config().DataTimeout
	late := !c.layer.until.IsZero() && !now.Before(c.layer.until)
	idle := c.frameSince.IsZero() && len(c.queries) == 0 && now.Sub(c.idleSince) >= c.idleTimeout()
	c.mu.Unlock()
	switch {
	case stop:
		return errStop
	case late:
		c.end(endHandshake, "TLS was not set up in time")
		return errStop
	case half:
		c.end(endHalfFrame, "a message did not arrive completely in time")
		return errStop
	case idle && c.server.retiring.Load():
		c.end(endRetired, "the connection was idle, and the server is about to stop")
		return errStop
	case idle:
		c.end(endIdle, "idle")
		return errStop
	}
	return nil
}

// handle processes one message from the requestor's TCP connection. A malformed one has no effect on others.
func (c *conn) handle(frame []byte) error {
	c.mu.Lock()
	c.frameSince = time.Time{}
	c.mu.Unlock()
	m, err := c.server.family.parse(frame)
	if handled, err := c.gate(m, err == nil); handled {
		return err
	}
	if err != nil {
		c.log.Debug("message discarded", "reason", discardFraming, "error", err)
		c.discard(discardFraming)
		c.server.recordConnection(c.from(), querylog.Refused, "its message has malformed options")
		return nil
	}
	if m.isQuery() && !c.judge() {
		return c.bar(m)
	}
	switch m.kind {
	case kindQuery:
		if c.subscribed() {
			return c.refuseQuery(m)
		}
		if err := c.pace(); err != nil {
			return err
		}
		return c.begin(m)
	case kindStartTLS:
		// RFC 7653 9.1: the connection stays as it is, in clear.
		c.server.recordConnection(c.from(), querylog.Handshake, "it asked for TLS, and tls.mode is off")
		_, err := c.refuse(m, dhcpv6.StatusTLSConnectionRefused, "TLS is not available")
		return err
	case kindSubscription:
		if err := c.pace(); err != nil {
			return err
		}
		return c.startSubscription(m)
	}
	c.discard(discardType)
	c.server.recordConnection(c.from(), querylog.Refused, "its message is no leasequery")
	return nil
}

// handToSender gives the queries that have begun to the sender of the TCP connection. unread says whether more messages may
// have come.
func (c *conn) handToSender(unread bool) {
	if len(c.begun) == 0 {
		return
	}
	c.mu.Lock()
	c.handed = append(c.handed, c.begun...)
	c.unread = unread
	c.mu.Unlock()
	c.begun = c.begun[:0]
	signal(c.wake)
}

// discard counts a message from a TCP connection that gets no answer.
func (c *conn) discard(why string) { c.server.metrics.discarded.WithLabelValues(why).Inc() }

// discarded counts a message on a TCP connection that gets no answer because package leasequery refused it.
func (c *conn) discarded(err error) {
	c.server.recordConnection(c.from(), querylog.Refused, err.Error())
	why := "leasequery"
	if d, ok := errors.AsType[*leasequery.DiscardError](err); ok {
		why = d.Reason
	}
	c.log.Debug("message discarded", "reason", why, "error", err)
	c.discard(why)
}
