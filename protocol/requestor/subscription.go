package requestor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/leasehold/leasehold/internal/wording"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// maxDUID is the longest DUID (RFC 8415 11.1): two octets of type, then 128.
const maxDUID = 130

// clockSlack is by how many seconds the start time of a subscription may be ahead of the server's clock: it may come from another node of
// the cluster. If it is further ahead, the server's clock was set back, and the server does not know which changes the subscriber lacks.
const clockSlack = 5

// subscription is one ACTIVELEASEQUERY at one server, and what that server sends (RFC 7653 8.4): LEASEQUERY-REPLY, then LEASEQUERY-DATA
// without end, or LEASEQUERY-DONE when the server ends the subscription.
type subscription struct {
	watcher *watcher
	target  *target
	conn    *Conn
	id      dhcpv6.TransactionID
	client  Client
	cancel  context.CancelCauseFunc

	replied       bool      // LEASEQUERY-REPLY came, and accepted it
	caughtUp      bool      // there is no catch-up phase, or it is over
	caughtUpSince time.Time // since when it is caught up
	recovering    bool      // watcher.mu
	sunk          error     // the handler's, in a recovery; running
	running       sync.WaitGroup
}

// run subscribes at the server, and reads until the subscription ends. The error says why, and is never nil.
func (s *subscription) run(parent context.Context) (why error) {
	ctx, cancel := context.WithCancelCause(parent)
	s.cancel = cancel
	defer func() {
		s.running.Wait()
		if s.sunk != nil {
			why = s.sunk
		}
	}()
	defer cancel(nil)
	config := s.watcher.config
	conn, _, err := config.Keep.connect(ctx, s.target, config, func() {}, true)
	if err != nil {
		return err
	}
	defer func() {
		// The subscription is over; closing changes nothing.
		_ = conn.Close()
	}()
	s.conn, s.id, s.client.tolerant = conn, conn.transactionID(), config.Tolerant
	m, err := s.watcher.query.message(s.id, config.ClientID, s.start())
	if err != nil {
		return err
	}
	if err := conn.send(ctx, m); err != nil {
		return err
	}
	return s.receive(ctx)
}

// receive reads messages of the server until the subscription ends.
func (s *subscription) receive(ctx context.Context) error {
	stop := s.conn.interruptible(ctx)
	defer stop()
	for {
		s.conn.until = time.Now().Add(s.watcher.config.Silence)
		if first := s.watcher.config.FirstAnswer; first > 0 && !s.replied {
			s.conn.until = time.Now().Add(first)
		}
		frame, err := s.conn.frames.Next()
		if err != nil {
			return s.broke(ctx, err)
		}
		if err := s.take(ctx, frame); err != nil {
			return s.broke(ctx, err)
		}
	}
}

// start returns the OPTION_LQ_START_TIME that the subscriber asks the server with, or nil. It is nil when everything has to
// be recovered anyway.
func (s *subscription) start() *uint32 {
	if from := s.watcher.from; from.known {
		return &from.seconds
	}
	return nil
}

// broke returns why the subscription at the server has ended.
func (s *subscription) broke(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	server := s.target.name
	switch {
	case refusedByAlert(err):
		return fmt.Errorf(wording.SubscriptionAt+"%s: %w: %w", server, ErrTLS, err)
	case errors.Is(err, os.ErrDeadlineExceeded) && !s.replied && s.watcher.config.FirstAnswer > 0:
		return fmt.Errorf(wording.SubscriptionAt+"%s: %w: %w for %v", server, ErrUnanswered, ErrStalled, s.watcher.config.FirstAnswer)
	case errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf(wording.SubscriptionAt+"%s: %w for %v (ACTIVE_LQ_RCV_TIMEOUT)", server, ErrStalled, s.watcher.config.Silence)
	case !s.replied && (errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)):
		return fmt.Errorf(wording.SubscriptionAt+"%s: %w: the server closed the connection without an answer; perhaps it is still starting, does not "+
			"support active leasequery, does not allow this host, or has too many subscriptions", server, ErrIncomplete)
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Errorf(wording.SubscriptionAt+"%s: %w: the server closed the connection", server, ErrIncomplete)
	case errors.Is(err, dhcpv6.ErrShortFrame):
		return fmt.Errorf(wording.SubscriptionAt+"%s: %w: %w", server, ErrProtocol, err)
	}
	return fmt.Errorf(wording.SubscriptionAt+"%s: %w", server, err)
}

// take processes one message of the server to the subscriber.
func (s *subscription) take(ctx context.Context, frame []byte) error {
	m, flaw := open(frame)
	if why := foreign(m, flaw, s.id, s.conn.config.ClientID); why != nil {
		s.conn.config.Discarded(s.target.name, why)
		return nil
	}
	first := !s.replied
	n, err := s.read(m, flaw, first)
	if err != nil {
		return err
	}
	w := s.watcher
	w.mu.Lock()
	defer w.mu.Unlock()
	if ctx.Err() != nil { // while it waited
		return context.Cause(ctx)
	}
	switch {
	case m.Type == dhcpv6.MessageLeasequeryDone:
		return &StatusError{Status: n.status.Status, Text: n.status.Text, Partial: true}
	case first:
		return s.reply(ctx, n)
	}
	return s.data(ctx, n)
}

// updateMessage is the content of one message of a subscription.
type updateMessage struct {
	status dhcpv6.StatusCode
	base   baseTime
	client *Client // or nil
}

// read checks that a message of the server may come at this point, and reads it.
func (s *subscription) read(m dhcpv6.Message, flaw error, first bool) (n updateMessage, err error) {
	bad := func(format string, args ...any) (updateMessage, error) {
		return n, fmt.Errorf("%w: "+format, append([]any{ErrProtocol}, args...)...)
	}
	switch {
	case flaw != nil && m.Type == dhcpv6.MessageLeasequeryDone:
		return bad("%v: %w", m.Type, flaw)
	case m.TransactionID != s.id:
		return bad("%v has transaction-id %x, but the query has %x", m.Type, m.TransactionID, s.id)
	case first && m.Type != dhcpv6.MessageLeasequeryReply:
		return bad("%v before LEASEQUERY-REPLY", m.Type)
	case first:
		id, _ := m.Options.First(dhcpv6.OptionServerID)
		if err := s.conn.config.Server(id); err != nil {
			return n, err
		}
	}
	if value, ok := m.Options.First(dhcpv6.OptionStatusCode); ok {
		if n.status, err = dhcpv6.ParseStatusCode(value); err != nil {
			return bad("%w", err)
		}
	}
	if err := n.base.parse(m); err != nil && !s.client.tolerant {
		return bad("%w", err)
	}
	found, err := s.client.parseAnswer(m, flaw, first)
	switch {
	case err != nil:
		return bad("%w", err)
	case found && len(s.client.DUID) > maxDUID:
		return bad("a client has a DUID of %d octets", len(s.client.DUID))
	case found:
		n.client = &s.client
	}
	return n, nil
}

// reply processes the server's LEASEQUERY-REPLY to the subscriber.
func (s *subscription) reply(ctx context.Context, n updateMessage) error {
	w := s.watcher
	missing := n.status.Status == dhcpv6.StatusDataMissing
	if n.status.Status != dhcpv6.StatusSuccess && !missing {
		return &StatusError{Status: n.status.Status, Text: n.status.Text}
	}
	if !n.base.known {
		return fmt.Errorf("%w: LEASEQUERY-REPLY without base time (RFC 7653 9.3)", ErrProtocol)
	}
	s.replied = true
	w.accepted()
	begun := !w.from.known && !missing
	ahead := !missing && w.ahead(n.base.seconds)
	if begun && n.client == nil { // everything was reported
		s.up(n)
	}
	if err := w.tell(s.event(EventSubscribed, n)); err != nil {
		return err
	}
	switch {
	case missing:
		if err := s.miss(ctx, n); err != nil {
			return err
		}
	case begun:
		s.up(n)
		if w.full {
			w.miss(n.base.seconds)
			s.recover(ctx)
		}
	case ahead: // the catch-up phase sends nothing then; the changes are recovered after it
		w.miss(n.base.seconds)
		if err := w.tell(s.event(EventDataMissing, n)); err != nil {
			return err
		}
	case w.full: // the end of the catch-up phase begins the recovery
		w.miss(n.base.seconds)
	}
	w.full = false
	return s.change(n)
}

// data processes a LEASEQUERY-DATA of the server to the subscriber.
func (s *subscription) data(ctx context.Context, n updateMessage) error {
	w := s.watcher
	if !n.base.known && !s.client.tolerant {
		return fmt.Errorf("%w: LEASEQUERY-DATA without base time (RFC 7653 9.3)", ErrProtocol)
	}
	if !n.base.known { // without it a later subscription could not continue from here
		n.base = w.from
	}
	switch n.status.Status {
	case dhcpv6.StatusSuccess:
	case dhcpv6.StatusDataMissing:
		if err := s.miss(ctx, n); err != nil {
			return err
		}
		return s.change(n)
	case dhcpv6.StatusCatchUpComplete:
		if s.caughtUp {
			return fmt.Errorf("%w: CatchUpComplete without a catch-up phase", ErrProtocol)
		}
		if err := s.change(n); err != nil {
			return err
		}
		s.up(n)
		if w.missing { // from an earlier subscription; the end of the recovery reports it
			s.recover(ctx)
			return nil
		}
		return w.tell(s.event(EventCatchUpComplete, n))
	default:
		return fmt.Errorf("%w: LEASEQUERY-DATA with status %v", ErrProtocol, n.status.Status)
	}
	if s.caughtUp { // before, messages are in no order (RFC 7653 8.4)
		w.advance(n.base.seconds)
	}
	if n.client == nil {
		return w.tell(s.event(EventIdle, n))
	}
	return s.change(n)
}

func (s *subscription) event(kind EventKind, n updateMessage) *Event {
	e := &Event{Kind: kind, Server: s.target.name, HasBaseTime: n.base.known, BaseTime: n.base.seconds}
	if kind == EventChange {
		e.Client = n.client
	}
	return e
}

// up records that the catch-up phase of a subscription at a server has ended, or that there is none.
func (s *subscription) up(n updateMessage) {
	s.caughtUp, s.caughtUpSince = true, time.Now()
	s.watcher.advance(n.base.seconds)
}

// miss records that the server cannot send everything that has changed, which ends the catch-up phase (RFC 7653 8.4.1).
func (s *subscription) miss(ctx context.Context, n updateMessage) error {
	w := s.watcher
	w.miss(n.base.seconds)
	s.up(n)
	s.recover(ctx)
	return w.tell(s.event(EventDataMissing, n))
}

// change reports to the subscriber's handler the client in the server's message, if there is one.
func (s *subscription) change(n updateMessage) error {
	if n.client == nil {
		return nil
	}
	return s.watcher.tell(s.event(EventChange, n))
}

// recover starts to recover missing data, beside the subscription. If a recovery is already running, it notices by itself that more is
// missing.
func (s *subscription) recover(ctx context.Context) {
	if s.recovering || s.watcher.query.NoTable {
		return
	}
	s.recovering = true
	s.running.Go(func() { s.recoverAll(ctx) })
}
