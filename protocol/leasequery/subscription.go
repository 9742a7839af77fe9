package leasequery

import (
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

var unspecified = netip.IPv6Unspecified()

// Subscription answers one ACTIVELEASEQUERY (RFC 7653). It keeps a position in the sequence of changes, and advances it as it builds
// messages. It does not queue changes, and holds no view while it waits. So a slow requestor gets only the newest state of each changed
// client. No method is safe for concurrent use, not even Changed, Waiting and Behind.
type Subscription struct {
	answer  Answer // builds the messages, and holds the requestor's rights
	history History

	linkAddress netip.Addr                // the query's link-address; the zero Addr if it has none
	links       []binding.LinkID          // selected by linkAddress
	left        map[binding.LinkID]uint64 // links that were selected earlier; their ends up to this change must still be sent
	linksAsked  uint64                    // the value of History.LinksChanged when links was computed
	asked       []binding.LinkID          // scratch buffer for computing links again
	ended       []binding.LinkID          // see offLinks; of the present view if endedKnown
	endedKnown  bool
	relay       uint64 // hash of the relay-id of the query; 0 without one

	position   uint64       // all changes up to this one were sent
	seen       binding.Time // all changes before this time were sent
	newest     uint64       // the newest change in the newest state so far
	clock      binding.Time // the Clock of the newest state so far
	catchingUp bool         // whether CatchUpComplete is still to come
	target     uint64       // the newest change at the time of acceptance
	missing    string       // the text for DataMissing in the next message, or ""

	view    binding.History // nil while the subscription waits
	changed <-chan struct{} // the feed's Changed channel, fetched before the view was taken
	marks   []binding.Mark  // the changes after position, in order
	next    int             // index of the next one in marks
	upTo    uint64          // if marks holds old changes: the change up to which the list is complete
	page    [feedPage]binding.Mark

	behind    bool // whether the feed no longer has the changes after position
	recalling bool // whether behind is true, or was a moment ago; the engine then keeps its shared list of old changes

	interest   interest // belongs to the dispatcher
	hits       hits     // a copy of the interest's, from before the view was taken
	dispatched uint64   // the dispatcher's position at that time
	sharing    sharing

	mark    binding.Mark // the change that the current client is about
	last    lastTold
	excerpt excerpt
	whole   int // a client with at most this many entries is always read whole

	started bool // whether the REPLY was sent
	waiting bool
	looked  int // how much of the budget lookAt the current call has used
	over    bool
	closed  bool
	reached int
	counted uint64    // bindings that were already added to the metrics
	lostAt  time.Time // when DataMissing was last sent
}

// refuse makes the subscription a single status.
func (s *Subscription) refuse(r *refusal) *Subscription {
	s.answer.refused = r
	if s.history != nil && !s.answer.dated { // RFC 7653 9.3: base time in every reply
		s.answer.baseAt, s.answer.dated = clockOf(s.history), true
	}
	return s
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
	if s.closed || s.over {
		return dst, false, ErrClosed
	}
	if len(dst) < s.reached { // the caller has sent the earlier messages: use a newer state from here on
		s.Pause()
	}
	s.waiting = false
	out, err = s.message(dst)
	s.reached = len(out)
	if s.over || s.waiting {
		s.Pause()
		s.count()
	}
	if s.waiting && !s.over && s.interest.wake != nil {
		s.answer.engine.dispatcher.wait(s)
	}
	return out, !s.over, err
}

// message appends the next message of the subscription, if there is one.
func (s *Subscription) message(dst []byte) ([]byte, error) {
	if s.answer.refused != nil {
		s.over = true
		out, _, err := s.answer.refusal(dst)
		return out, err
	}
	found := false
	for range 2 { // if old changes must be read first, advance releases the view
		if s.view == nil {
			if s.look(); s.started && s.answer.engine.stale(s.history, s.catchingUp) { // checked after taking the view
				return s.Abort(dst, dhcpv6.StatusQueryTerminated, "this server is not up to date; ask another")
			}
		}
		if s.missing != "" {
			return s.tellMissing(dst)
		}
		if found = s.answer.pending || s.advance(); s.view != nil {
			break
		}
	}
	switch {
	case found:
		start := len(dst)
		return s.appendClient(s.open(dst), start), nil
	case !s.started:
		s.waiting = false // CatchUpComplete may follow
		s.answer.baseAt = s.baseTime()
		return s.open(dst), nil
	case s.catchingUp && s.caughtUp():
		s.catchingUp, s.waiting = false, false
		s.seen = max(s.seen, binding.ChangeTime(s.target))
		s.answer.baseAt = s.seen
		s.answer.engine.config.Metrics.caughtUp()
		return dhcpv6.StatusCode{Status: dhcpv6.StatusCatchUpComplete}.AppendBinary(s.open(dst))
	}
	return dst, nil
}

// open appends the beginning of the next message: of a LEASEQUERY-REPLY if none was sent, otherwise of a LEASEQUERY-DATA.
func (s *Subscription) open(dst []byte) []byte {
	if s.started {
		return s.answer.appendBase(dhcpv6.AppendHeader(dst, dhcpv6.MessageLeasequeryData, s.answer.id))
	}
	s.started = true
	return s.answer.appendReply(dst)
}

// baseTime returns the base time of a message without client data. Until CatchUpComplete it is the time when the message is made (RFC 7653
// 6.3.1). After that, requestors store it to continue from there (8.4.1), so everything before it must have been sent.
func (s *Subscription) baseTime() binding.Time {
	switch {
	case !s.catchingUp:
		return s.seen
	case s.view == nil:
		return clockOf(s.history)
	}
	return s.clock
}

// tellMissing appends the message with the status DataMissing (RFC 7653 8.4.1): a LEASEQUERY-REPLY at the beginning, otherwise a
// LEASEQUERY-DATA. After it the subscription sends what changes from now on.
func (s *Subscription) tellMissing(dst []byte) ([]byte, error) {
	s.skipTo(s.view)
	return s.appendMissing(dst)
}

func (s *Subscription) appendMissing(dst []byte) ([]byte, error) {
	text := s.missing
	s.missing, s.lostAt = "", time.Now()
	s.answer.baseAt = s.seen
	return dhcpv6.StatusCode{Status: dhcpv6.StatusDataMissing, Text: text}.AppendBinary(s.open(dst))
}

// Idle is like Next, but if there is nothing to send, it appends a keepalive message: a LEASEQUERY-DATA without client data (RFC 7653 8.4).
// Idle also appends a keepalive message if Next has found nothing to send yet, but has not searched all changes. In that case the message's
// base time is the time of the last change that was searched.
func (s *Subscription) Idle(dst []byte) (out []byte, more bool, err error) {
	out, more, err = s.Next(dst)
	if err != nil || !more || len(out) > len(dst) {
		return out, more, err
	}
	s.answer.baseAt = s.baseTime()
	out = s.open(out)
	s.reached = len(out)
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
	if s.view != nil {
		s.view.Release()
		s.view, s.answer.view, s.answer.holders = nil, nil, nil
	}
}

// Pinned returns how many octets of old state stay in memory only because of this subscription's view. It is 0 after Pause.
func (s *Subscription) Pinned() int64 { return s.answer.Pinned() }

// Kept returns how many octets of old state stay in memory because of this subscription's view and all newer views.
func (s *Subscription) Kept() int64 { return s.answer.Kept() }

// Abort appends the message that ends the subscription with a status. The message is a LEASEQUERY-REPLY if it is the first of the
// subscription, otherwise a LEASEQUERY-DONE (RFC 7653 8.4). It contains the base time from which the requestor can resume.
func (s *Subscription) Abort(dst []byte, status dhcpv6.Status, text string) ([]byte, error) {
	if s.closed || s.over {
		return dst, ErrClosed
	}
	a := &s.answer
	if a.refused == nil { // a refused subscription keeps the time of its refusal
		if s.view == nil {
			s.askDispatcher()
		}
		a.baseAt = s.baseTime()
	}
	if s.started {
		dst = a.appendBase(dhcpv6.AppendHeader(dst, dhcpv6.MessageLeasequeryDone, a.id))
	} else {
		dst = s.open(dst)
	}
	s.over, a.aborted = true, refusal{status, text}
	s.Pause()
	a.engine.config.Metrics.refused(status)
	return dhcpv6.StatusCode{Status: status, Text: text}.AppendBinary(dst)
}

// count adds what the subscription has sent since the last call to the metrics.
func (s *Subscription) count() {
	a := &s.answer
	a.engine.config.Metrics.add(a.clients, a.bindings)
	s.counted += a.bindings
	a.clients, a.bindings = 0, 0
}

// Failed reports whether the subscription was refused or has ended. The caller must then close the connection.
func (s *Subscription) Failed() bool { return s.over || s.answer.refused != nil }

// Close ends the subscription. A second call does nothing.
func (s *Subscription) Close() {
	if s.closed {
		return
	}
	s.Pause()
	s.forgetPast()
	s.leaveDispatcher()
	s.closed = true
	s.count()
}
