package requestor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/leasehold/leasehold/internal/wording"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// exchange is one query and its answer (RFC 5460 6.3): LEASEQUERY-REPLY, then LEASEQUERY-DATA for each further client, then
// LEASEQUERY-DONE; only the LEASEQUERY-REPLY when there is no client.
type exchange struct {
	conn    *Conn
	id      dhcpv6.TransactionID
	replied bool
	base    baseTime // of the LEASEQUERY-REPLY
}

// run reads the server's answer to its end. each gets every message that has a client, and the client.
func (x *exchange) run(ctx context.Context, each func(message []byte, client *Client) error) error {
	c := x.conn
	stop := c.interruptible(ctx)
	defer stop()
	if c.config.FirstAnswer > 0 {
		c.until = time.Now().Add(c.config.FirstAnswer)
	}
	for {
		frame, err := c.frames.Next()
		if err != nil {
			return c.broke(ctx, err)
		}
		c.until = time.Time{}
		found, done, err := x.take(frame)
		if err != nil || done {
			return err
		}
		if !found {
			continue
		}
		if err := each(frame, &c.client); err != nil {
			c.broken = true
			return err
		}
	}
}

// take reads one message of the server's answer; found is true if it has a client, done if it ends the answer.
func (x *exchange) take(frame []byte) (found, done bool, err error) {
	c := x.conn
	m, flaw := open(frame)
	if why := foreign(m, flaw, x.id, c.config.ClientID); why != nil {
		c.config.Discarded(c.server, why)
		return false, false, nil
	}
	if c.config.Tolerant && m.Type == dhcpv6.MessageLeasequeryDone && c.earlier(m.TransactionID) {
		c.config.Discarded(c.server, fmt.Errorf("%v of an earlier query", m.Type)) // some servers send one after an empty answer
		return false, false, nil
	}
	first := m.Type == dhcpv6.MessageLeasequeryReply && !x.replied
	if err := x.check(m); err != nil {
		return false, false, err
	}
	if m.Type == dhcpv6.MessageLeasequeryDone {
		if flaw != nil { // it may have said that the answer is not complete
			return false, false, x.bad(flaw)
		}
		return false, true, cmp.Or(x.status(m), announcedPartial(m))
	}
	if found, err = c.client.parseAnswer(m, flaw, first); err != nil {
		return false, false, x.bad(err)
	}
	if first && !found {
		return false, true, announcedPartial(m)
	}
	return found, false, nil // a LEASEQUERY-DATA without client data is discarded (RFC 5460 6.3)
}

// check checks the order of the messages in the server's answer, and what the first must contain.
func (x *exchange) check(m dhcpv6.Message) error {
	if m.TransactionID != x.id {
		return x.bad(fmt.Errorf("%v has transaction-id %x, but the query has %x", m.Type, m.TransactionID, x.id))
	}
	if x.replied {
		return nil
	}
	if m.Type != dhcpv6.MessageLeasequeryReply {
		return x.bad(fmt.Errorf("%v before LEASEQUERY-REPLY", m.Type))
	}
	x.replied = true
	if err := x.base.parse(m); err != nil && !x.conn.config.Tolerant {
		return x.bad(err)
	}
	id, _ := m.Options.First(dhcpv6.OptionServerID)
	if err := x.conn.config.Server(id); err != nil {
		x.conn.broken = true
		return fmt.Errorf("query to %s: %w", x.conn.server, err)
	}
	// The server has announced a partial answer, which the caller does not accept. Stop at once: reading its leases would only delay the query to the next
	// server.
	if err := announcedPartial(m); errors.Is(err, ErrPartialAnswer) && !x.conn.config.AcceptPartial {
		x.conn.broken = true
		return err
	}
	err := x.status(m)
	refused, _ := errors.AsType[*StatusError](err)
	isUnknownLink := refused != nil && refused.Status == dhcpv6.StatusNotConfigured
	isAnswered := err == nil || isUnknownLink || errors.Is(err, ErrUnwatched)
	if isAnswered && x.base.known && x.conn.config.BaseTime != nil {
		x.conn.config.BaseTime(x.base.seconds)
	}
	return err
}

// announcedPartial checks whether the message m has the status Success with a text that marks the answer as partial. If so, it returns an error that
// matches ErrPartialAnswer or ErrUnwatched. Otherwise it returns nil.
func announcedPartial(m dhcpv6.Message) error {
	value, ok := m.Options.First(dhcpv6.OptionStatusCode)
	if !ok {
		return nil
	}
	if s, err := dhcpv6.ParseStatusCode(value); err == nil && s.Status == dhcpv6.StatusSuccess && strings.HasPrefix(s.Text, wording.PartialAnswer) {
		// A node that is cut off sends Success or QueryTerminated, depending on its setting read.max_staleness. Give callers the same error in both cases.
		if !strings.HasPrefix(s.Text, wording.Unwatched) {
			s.Status = dhcpv6.StatusQueryTerminated
		}
		return &StatusError{Status: s.Status, Text: s.Text, Partial: m.Type == dhcpv6.MessageLeasequeryDone}
	}
	return nil
}

// bad returns the error for a message that a server's answer must not contain; the connection can no longer be used.
func (x *exchange) bad(why error) error {
	x.conn.broken = true
	return fmt.Errorf("query to %s: %w: %w", x.conn.server, ErrProtocol, why)
}

// status is the error status in the server's message, if it has one.
func (x *exchange) status(m dhcpv6.Message) error {
	err := errorStatus(m)
	if errors.Is(err, ErrProtocol) {
		x.conn.broken = true
		return fmt.Errorf("query to %s: %w", x.conn.server, err)
	}
	return err
}

// errorStatus is the error status in a server's message, if it has one: a *StatusError, Partial in LEASEQUERY-DONE, or
// ErrProtocol where it is none.
func errorStatus(m dhcpv6.Message) error {
	value, ok := m.Options.First(dhcpv6.OptionStatusCode)
	if !ok {
		return nil
	}
	s, err := dhcpv6.ParseStatusCode(value)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrProtocol, err)
	}
	if s.Status == dhcpv6.StatusSuccess {
		return nil
	}
	return &StatusError{Status: s.Status, Text: s.Text, Partial: m.Type == dhcpv6.MessageLeasequeryDone}
}
