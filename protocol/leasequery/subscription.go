package leasequery

import (
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

var unspecified = netip.IPv6Unspecified()

// Subscription answers one ACTIVELEASEQUERY (RFC 7653). It is a position in the order of changes, which moves on as messages are made. It
// has no queue, and no view while it waits: when a requestor is slow, the changes that it missed are sent in their newest state. Only one
// goroutine at a time may use it; this is also true for Changed, Waiting and Behind.
type Subscription struct {
	answer  Answer // how messages are made, and for whom
	history History

	linkAddress netip.Addr                // of the query, which selects links; the zero Addr without one
	links       []binding.LinkID          // selected by linkAddress
	left        map[binding.LinkID]uint64 // selected earlier; ends on them, up to this change, still have to be sent
	linksAsked  uint64                    // History.LinksChanged when links were asked for
	asked       []binding.LinkID          // memory to ask for links again
	relay       uint64                    // hash of the relay-id of the query; 0 without one

	position   uint64       // all changes up to this one were sent
	seen       binding.Time // all changes before this time were sent
	newest     uint64       // the newest change in the newest state so far
	clock      binding.Time // of the newest state so far
	catchingUp bool         // whether CatchUpComplete is still to come
	target     uint64       // the newest change at the time of acceptance
	missing    string       // the text for DataMissing in the next message, or ""

	view    binding.History // nil while the subscription waits
	changed <-chan struct{} // of the feed, from before the view was taken
	marks   []binding.Mark  // after position, in order
	next    int             // index of the next one in marks
	upTo    uint64          // for marks from the past: they are complete up to this change
	page    [feedPage]binding.Mark

	behind    bool // whether the feed no longer has the changes after position
	recalling bool // whether this is so, or was a moment ago: the engine then keeps the shared past

	mark    binding.Mark // the change that the current client is about
	last    lastTold
	excerpt excerpt
	whole   int // entries that a client may have to be always read whole

	started bool // whether the REPLY was sent
	waiting bool
	looked  int // of lookAt, by this call
	over    bool
	closed  bool
	reached int
	counted uint64    // bindings that are in the metrics
	lostAt  time.Time // when it last got DataMissing
}

// refuse makes the subscription a single status.
func (s *Subscription) refuse(r *refusal) *Subscription {
	s.answer.refused = r
	if s.history != nil && !s.answer.dated { // RFC 7653 9.3: base time in every reply
		s.answer.baseAt, s.answer.dated = clockOf(s.history), true
	}
	return s
}

// Next appends at most one message of the subscription to dst, without a frame. more is false when the subscription has ended; then close
// its connection after the message. When Next appends nothing, Waiting reports whether there is nothing to send until Changed; otherwise it
// has only looked through as many changes as one call may. Call Next every second or so even when nothing changes: it ends the subscription
// when this node can no longer prove that it is up to date. After an error, which is ErrClosed, the subscription has ended.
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
		return s.answer.tell(s.open(dst), start), nil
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

// Idle is Next, but if that finds nothing to send, it appends a LEASEQUERY-DATA without client data, which shows that the connection is
// alive (RFC 7653 8.4). It also does so when there are more changes to search through; the base time is then that of the last change
// searched.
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

// Waiting reports, after a call of Next, that there is nothing to send until Changed.
func (s *Subscription) Waiting() bool { return s.waiting }

// Changed returns a channel that is closed when there may be more to send than Next has found. It is nil before the first call of Next.
func (s *Subscription) Changed() <-chan struct{} { return s.changed }

// Behind reports whether there are many changes to look through: those from before the subscription, or those that a slow requestor has
// missed.
func (s *Subscription) Behind() bool { return s.catchingUp || s.recalling }

// Pause releases what keeps old state in memory. Call it whenever Next will not be called for a while; the next call continues with the
// newest state.
func (s *Subscription) Pause() {
	if s.view != nil {
		s.view.Release()
		s.view, s.answer.view, s.answer.holders = nil, nil, nil
	}
}

// Pinned is how many octets of old state are in memory only because of this subscription: none after Pause.
func (s *Subscription) Pinned() int64 { return s.answer.Pinned() }

// Kept is how many octets of old state are in memory because of the views of this subscription and of newer ones.
func (s *Subscription) Kept() int64 { return s.answer.Kept() }

// Abort appends the message that ends the subscription with a status: a LEASEQUERY-REPLY if none was sent, otherwise a LEASEQUERY-DONE (RFC
// 7653 8.4), with the base time from which the requestor can continue.
func (s *Subscription) Abort(dst []byte, status dhcpv6.Status, text string) ([]byte, error) {
	if s.closed || s.over {
		return dst, ErrClosed
	}
	a := &s.answer
	if a.refused == nil { // else it never began, and has the time of its refusal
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

// Failed reports that the connection must be closed: the subscription was refused, or has ended.
func (s *Subscription) Failed() bool { return s.over || s.answer.refused != nil }

// Close ends the subscription. A second call does nothing.
func (s *Subscription) Close() {
	if s.closed {
		return
	}
	s.Pause()
	s.forgetPast()
	s.closed = true
	s.count()
}
