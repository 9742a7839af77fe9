package bulk

import (
	"context"
	"errors"
	"time"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
)

// begin starts the answer to a LEASEQUERY that came over TCP. It first waits until its requestor may run one more query;
// until then nothing further is read.
func (c *conn) begin(m message) error {
	q := &query{id: m.id, arrived: time.Now()}
	if entered, err := c.admit(q); !entered {
		return err
	}
	tokens := c.requestor.queries.Load()
	if !tokens.TryAcquire(1) {
		c.handToSender(true) // the answers that hold the tokens may be on this connection
		c.requestor.waiting.Add(1)
		err := tokens.Acquire(c.ctx, 1)
		c.requestor.waiting.Add(-1)
		if err != nil {
			c.leave(q)
			return errStop
		}
	}
	q.tokens = tokens
	if !c.judge() {
		return c.barBegun(q, m)
	}
	a, err := c.server.family.begin(c, m)
	if begun, err := c.take(q, m, a, err); !begun {
		return err
	}
	c.server.metrics.queries.Inc()
	return nil
}

// admit adds q to the running queries of the TCP connection. It returns false, and the message is discarded, when the
// transaction-id is already in use. The error is errStop when the connection is about to end.
func (c *conn) admit(q *query) (entered bool, err error) {
	switch duplicate, ok := c.enter(q); {
	case duplicate:
		c.discard(discardDuplicate)
		return false, nil
	case !ok:
		return false, errStop
	}
	return true, nil
}

// request returns a DHCPv6 message that came over TCP as the leasequery engine needs it.
func (c *conn) request(m message) leasequery.Request {
	return leasequery.Request{Message: m.ipv6(), Peer: c.peer, Requestor: c.entry, Over: leasequery.TCP}
}

// take makes a the answer of the query q on a TCP connection. err is the engine's error for the message m. It returns false
// when m gets no answer, and errStop when the connection must end.
func (c *conn) take(q *query, m message, a answer, err error) (begun bool, _ error) {
	switch {
	case errors.Is(err, leasequery.ErrDiscard):
		c.leave(q)
		c.discarded(err)
		return false, nil
	case err != nil:
		return false, c.notBegun(q, m, err)
	}
	q.answer, q.begun, q.partial = a, time.Now(), isPartial(a)
	c.note(q, m)
	c.begun = append(c.begun, q)
	return true, nil
}

// notBegun ends the TCP connection because the answer to a query could not be started; mostly because the connection was
// about to end anyway. The query gets QueryTerminated, like the running ones.
func (c *conn) notBegun(q *query, m message, err error) error {
	const text = "the server could not begin this query"
	if !errors.Is(err, context.Canceled) {
		c.log.Error("cannot begin to answer a leasequery; ending its connection", transactionID(m.id), "error", err)
	}
	octets, err := c.server.family.refuse(nil, c.socket, m, dhcpv6.StatusQueryTerminated, text)
	if err != nil {
		c.leave(q)
		c.discarded(err)
	} else {
		q.answer = &reply{message: octets}
		c.note(q, m)
		q.refusedWith(dhcpv6.StatusQueryTerminated, text)
		c.begun = append(c.begun, q)
	}
	c.end(endFailed, text)
	return errStop
}

// refuse answers a message on the TCP connection with a single status, if the message may be answered at all.
func (c *conn) refuse(m message, s dhcpv6.Status, text string) (refused bool, err error) {
	octets, err := c.server.family.refuse(nil, c.socket, m, s, text)
	if err != nil {
		c.discarded(err)
		return false, nil
	}
	now := time.Now()
	q := &query{id: m.id, arrived: now, begun: now, answer: &reply{message: octets}}
	c.note(q, m)
	q.refusedWith(s, text)
	entered, err := c.admit(q)
	if entered {
		c.begun = append(c.begun, q)
	}
	return entered, err
}
