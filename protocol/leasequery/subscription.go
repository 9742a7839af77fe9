package leasequery

import (
	"cmp"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/internal/leaseview"
)

// Subscription answers one ACTIVELEASEQUERY (RFC 7653). It keeps a position in the sequence of changes, and advances it as it builds
// messages. It does not queue changes, and holds no view while it waits. So a slow requestor gets only the newest state of each changed
// client. No method is safe for concurrent use, not even Changed, Waiting and Behind.
type Subscription struct {
	engine  *Engine
	kind    dhcpv6.QueryType
	refused *refusal

	// These steps are the same as in an Answer. A subscription needs no selection, because it finds its clients through the changes.
	filter   filter
	reporter changeReporter
	encoder  encoder
	messages messages

	links subscribedLinks
	relay uint64 // the hash of the query's relay-id; 0 if the query is not by relay-id

	// The code for these fields is in subscription_position.go.
	position   uint64       // the number of the change up to which all changes were sent
	seen       binding.Time // all changes before this time were sent
	newest     uint64       // the number of the newest change in the view that was taken last
	clock      binding.Time // the Clock of the view that was taken last
	catchingUp bool         // whether CatchUpComplete is still to come
	target     uint64       // the newest change when the subscription was accepted; catching up ends at this change
	missing    string       // the text for DataMissing in the next message, or ""

	view    binding.History // the view is released while the subscription waits for changes
	changed <-chan struct{} // the feed's Changed channel, fetched before the view was taken
	marks   []binding.Mark  // the changes after position, in order
	next    int             // the index in marks of the next change to examine
	upTo    uint64          // if marks comes from Engine.past: the change number up to which marks is complete
	page    [feedPage]binding.Mark

	behind    bool // whether the feed no longer has the changes after position
	recalling bool // whether the subscription is registered as a reader of Engine.past, which then keeps its cache

	interest   interest // the dispatcher's record of this subscription; owned by the dispatcher
	hits       hits     // a copy of interest.hits, made before the view was taken
	dispatched uint64   // the dispatcher's position when hits was copied
	sharing    sharing

	// The code for these fields is in subscription_report.go.
	mark        binding.Mark   // the change that is being reported
	client      binding.Client // the client that this change belongs to
	excerpt     excerpt
	last        lastReport
	isMidClient bool // whether the current report is only partly sent, and needs more messages

	waiting  bool
	closed   bool
	examined int       // how many changes the current call of Next has examined
	buffered int       // the length of the caller's buffer after the last message
	sent     counts    // the clients and bindings that were sent, but not yet added to the metrics
	counted  uint64    // how many bindings were already added to the metrics
	lostAt   time.Time // when DataMissing was last sent
}

// Next appends at most one message of the subscription to dst, without the TCP length prefix. The result "more" is false when the
// subscription has ended; the caller then sends the message and closes the connection. Next returns ErrClosed if the subscription had
// already ended.
//
// If Next appends nothing, check Waiting. If Waiting is true, there is nothing to send until the channel returned by Changed is closed. If
// Waiting is false, call Next again: one call searches only a limited number of changes.
//
// Call Next about once a second even if nothing changes, so that Next can end the subscription when this node cannot prove that it is up to
// date.
func (s *Subscription) Next(dst []byte) (out []byte, more bool, err error) {
	if s.closed || s.messages.ended {
		return dst, false, ErrClosed
	}
	if len(dst) < s.buffered { // the caller has sent the earlier messages: use a newer state from here on
		s.Pause()
	}
	s.waiting = false
	out, err = s.appendMessage(dst)
	s.buffered = len(out)
	if s.messages.ended || s.waiting {
		s.Pause()
		s.countSent()
	}
	if s.waiting && !s.messages.ended && s.interest.wake != nil {
		s.engine.dispatcher.wait(s)
	}
	return out, !s.messages.ended, err
}

// appendMessage appends the next message of the subscription, if there is one.
func (s *Subscription) appendMessage(dst []byte) ([]byte, error) {
	if s.refused != nil {
		return s.messages.appendLast(dst, s.refused, s.engine.config.Metrics)
	}
	found := false
	for range 2 { // if old changes must be read first, findNextReport releases the view
		if !s.hasView() {
			s.takeView()
			if s.messages.started && s.engine.isStale(s.catchingUp) {
				outdated := refuseOutdated()
				return s.Abort(dst, outdated.Status, outdated.Text)
			}
		}
		if s.missing != "" {
			s.skipTo(s.view)
			return s.appendMissing(dst)
		}
		if found = s.isMidClient || s.findNextReport(); s.hasView() {
			break
		}
	}
	switch {
	case found:
		start := len(dst)
		return s.appendClient(s.messages.appendNext(dst), start), nil
	case !s.messages.started:
		s.waiting = false // CatchUpComplete may follow
		s.messages.setBaseTime(s.baseTime())
		return s.messages.appendNext(dst), nil
	case s.catchingUp && s.hasCaughtUp():
		s.catchingUp, s.waiting = false, false
		s.seen = max(s.seen, binding.ChangeTime(s.target))
		s.messages.setBaseTime(s.seen)
		s.engine.config.Metrics.countCatchUp()
		return dhcpv6.StatusCode{Status: dhcpv6.StatusCatchUpComplete}.AppendBinary(s.messages.appendNext(dst))
	}
	return dst, nil
}

// baseTime returns the base time for a message without client data. Before CatchUpComplete, this is the time when the message is built
// (RFC 7653 6.3.1). After CatchUpComplete, it is the time before which all changes were sent. The reason is that a requestor then stores the base
// time, and later resumes from it (RFC 7653 8.4.1).
func (s *Subscription) baseTime() binding.Time {
	switch {
	case !s.catchingUp:
		return s.seen
	case !s.hasView():
		return clockOf(s.engine.state)
	}
	return s.clock
}

// appendMissing appends a message with the status DataMissing (RFC 7653 8.4.1).
func (s *Subscription) appendMissing(dst []byte) ([]byte, error) {
	text := s.missing
	s.missing, s.lostAt = "", time.Now()
	s.messages.setBaseTime(s.seen)
	return dhcpv6.StatusCode{Status: dhcpv6.StatusDataMissing, Text: text}.AppendBinary(s.messages.appendNext(dst))
}

// Idle is like Next, but if there is nothing to send, it appends a keepalive message: a LEASEQUERY-DATA without client data (RFC 7653 8.4).
// Idle also appends a keepalive message if Next has found nothing to send yet, but has not searched all changes. In that case the message's
// base time is the time of the last change that was searched.
func (s *Subscription) Idle(dst []byte) (out []byte, more bool, err error) {
	out, more, err = s.Next(dst)
	if err != nil || !more || len(out) > len(dst) {
		return out, more, err
	}
	s.messages.setBaseTime(s.baseTime())
	out = s.messages.appendNext(out)
	s.buffered = len(out)
	return out, true, nil
}

// Waiting reports whether the last call of Next found that all changes were sent. The caller can then wait on the channel returned by
// Changed.
func (s *Subscription) Waiting() bool { return s.waiting }

// Changed returns a channel that is closed when there may be new changes since the last call of Next. It is nil before the first call of
// Next.
func (s *Subscription) Changed() <-chan struct{} { return s.changed }

// Behind reports whether the subscription has a backlog of changes to search. This happens while it catches up from its start time, or when
// its requestor reads slowly.
func (s *Subscription) Behind() bool { return s.catchingUp || s.recalling }

// Pause releases the subscription's view, so that old state can be freed. Call it whenever Next will not be called for a while. The next
// call of Next continues with the newest state.
func (s *Subscription) Pause() {
	release(&s.view)
	s.filter.view, s.reporter.holders = nil, nil
}

// Pinned returns how many octets of old state stay in memory only because of this subscription's view. It is 0 after Pause.
func (s *Subscription) Pinned() int64 { return leaseview.Pinned(s.filter.view) }

// Kept returns how many octets of old state stay in memory because of this subscription's view and all newer views.
func (s *Subscription) Kept() int64 { return leaseview.Kept(s.filter.view) }

// Abort appends the message that ends the subscription with a status. The message is a LEASEQUERY-REPLY if it is the first of the
// subscription, otherwise a LEASEQUERY-DONE (RFC 7653 8.4). It contains the base time from which the requestor can resume.
func (s *Subscription) Abort(dst []byte, status dhcpv6.Status, text string) ([]byte, error) {
	if s.closed || s.messages.ended {
		return dst, ErrClosed
	}
	if s.refused == nil { // a refused subscription keeps the time of its refusal
		if !s.hasView() {
			s.askDispatcher()
		}
		s.messages.setBaseTime(s.baseTime())
	}
	s.Pause()
	return s.messages.appendLast(dst, &refusal{Status: status, Text: text}, s.engine.config.Metrics)
}

// countSent updates the metrics with the clients and bindings that were sent since the last call.
func (s *Subscription) countSent() {
	s.engine.config.Metrics.countSent(s.sent)
	s.counted += s.sent.bindings
	s.sent = counts{}
}

// Result returns a summary of what the subscription has sent so far. It may be called after Close.
func (s *Subscription) Result() Result {
	r := newResult(s.kind, cmp.Or(s.refused, s.messages.status), s.counted+s.sent.bindings, s.encoder.options.relayData)
	r.DataMissing = s.lostAt
	return r
}

// Failed reports whether the subscription was refused or has ended. The caller must then close the connection.
func (s *Subscription) Failed() bool { return s.messages.ended || s.refused != nil }

// Close ends the subscription. A second call does nothing.
func (s *Subscription) Close() {
	if s.closed {
		return
	}
	s.Pause()
	s.forgetPast()
	s.leaveDispatcher()
	s.closed = true
	s.countSent()
}
