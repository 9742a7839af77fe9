package bulk

import (
	"time"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// maxLooks is how often a subscription searches through changes that are not for its requestor before the connection checks its own state.
// While many subscriptions catch up in turn, this also limits a turn to about 10 ms. A subscription that gets every change fills its buffer
// much sooner; then its turn ends.
const maxLooks = 8

// sendUpdates is how many octets of a subscription are collected before they are written, at most: about eighty changes. It is less than
// for answers, because a subscription needs memory of its own, and a connection may cost only 256 KiB, including TLS. With one more message
// it fills nine pages.
const sendUpdates = 8<<10 - frameHeader

// following is the subscription that a sender sends changes of.
type following struct {
	query        *query
	subscription subscription
	accepted     bool        // its REPLY was made, and accepted it
	told         int         // messages in the buffer
	due          bool        // it has sent nothing for the idle interval
	last         time.Time   // when its last message was with the kernel
	idle         *time.Timer // set again only after it has run out, not for each message
}

// follow makes the subscription q the one whose changes are sent on this TCP connection.
func (s *sender) follow(q *query, sub subscription) {
	if len(s.out) == 0 {
		s.putBuffer() // it was an answer's
	}
	sub.WakeWith(s.conn.Wake)
	now := time.Now()
	s.following = &following{query: q, subscription: sub, last: now, idle: time.NewTimer(s.idleInterval())}
	s.conn.news.Store(true)
}

func (s *sender) idleInterval() time.Duration { return s.conn.server.config().Active.IdleInterval }

// unfollow ends the subscription of the TCP connection.
func (s *sender) unfollow() {
	if s.following != nil {
		s.following.idle.Stop()
		s.following = nil
	}
}

// hasNews reports whether the subscription of this TCP connection may have something to send.
func (s *sender) hasNews() bool { return s.following != nil && s.conn.news.Load() }

// tell appends, for the TCP connection, messages of the subscription until the buffer has reached stop octets or nothing is
// left to send.
func (s *sender) tell(stop int) {
	f := s.following
	if f == nil || len(s.out) >= stop || !s.conn.news.Swap(false) {
		return // a change after this line sets news again
	}
	if f.subscription.Behind() {
		s.pause() // others may look first, for long
		if !s.conn.server.hub.Begin(s.conn.ctx) {
			return // the connection ends
		}
		defer s.conn.server.hub.End()
	}
	for looks := 0; len(s.out) < stop; {
		told, more, err := s.frame(f.subscription.Next)
		silent := err == nil && more && !told && f.subscription.Waiting()
		searching := err == nil && more && !told && !silent
		if f.told == 0 && (silent && f.due || searching && looks == maxLooks-1 && time.Since(f.last) >= s.idleInterval()) {
			if told, more, err = s.frame(f.subscription.Idle); told {
				s.conn.server.metrics.active.Idle.Inc()
			}
		}
		switch {
		case err != nil:
			s.unfollow()
			s.fail(f.query, err)
			return
		case !more:
			s.endAfterStatus()
			return
		case told:
			s.countUpdate()
		case silent:
			return
		default:
			if looks++; looks == maxLooks {
				s.conn.news.Store(true)
				return
			}
		}
	}
	s.conn.news.Store(true)
}

// frame appends one message of the subscription as a frame for TCP; told is false if there was none.
func (s *sender) frame(next func([]byte) ([]byte, bool, error)) (told, more bool, err error) {
	out, mark := dhcpv6.OpenFrame(s.out)
	empty := len(out)
	out, more, err = next(out)
	if err != nil || len(out) == empty {
		return false, more, err
	}
	if out, err = dhcpv6.CloseFrame(out, mark); err != nil {
		return false, more, err
	}
	s.out = out
	s.messages++
	return true, more, nil
}

// countUpdate counts a message of the subscription that was sent over TCP.
func (s *sender) countUpdate() {
	f := s.following
	if !f.accepted {
		f.accepted, s.subscribed = true, true
		s.conn.server.admission.countSubscriber(s.conn)
		s.conn.server.metrics.active.Started.Inc()
		f.query.progress = s.conn.server.config().Queries.Subscribed(f.query.from, f.query.outcome.Query)
	}
	f.told++
}

// endAfterStatus ends the TCP connection after the subscription has sent an error status. In a LEASEQUERY-REPLY this means
// that it was refused, in a LEASEQUERY-DONE that it could not continue (RFC 7653 9.3).
func (s *sender) endAfterStatus() {
	f := s.following
	s.unfollow()
	if !f.accepted {
		s.conn.server.metrics.active.Refused.WithLabelValues(refusedStatus).Inc()
		s.conn.end(endRefused, "the subscription was refused")
	} else {
		s.terminated(endStopped)
		s.conn.end(endStopped, "the subscription could not continue")
	}
	s.drop(f.query) // after end, so that no other subscription can begin on this connection
}

// markSent records that the kernel has all messages of the subscription, to send them over TCP.
func (s *sender) markSent() {
	f := s.following
	if f == nil {
		return
	}
	f.recordProgress(s.conn.delivery.stuck.Load())
	if f.told > 0 {
		m := s.conn.server.metrics.active
		m.Messages.Add(float64(f.told))
		m.Writes.Inc()
		f.told, f.last = 0, time.Now()
	}
	if f.due {
		f.due = false
		f.idle.Reset(time.Until(f.last.Add(s.idleInterval())))
	}
}

// endFollowing ends the subscription with QueryTerminated (RFC 7653 8.4, 9.5), the last message of the connection. When the requestor
// itself ended it, by closing its sending side, it only gets the LEASEQUERY-REPLY, if that was not sent yet. When it may now see other leases,
// it gets DataMissing first: then it asks for everything, and so finds those that do not change.
func (s *sender) endFollowing(why reason, text string) {
	f := s.following
	if f == nil {
		return
	}
	if why == endUnsubscribed {
		s.replyOnce()
		s.unfollow()
		s.drop(f.query)
		return
	}
	if why == endPolicy && s.conn.isKnown() {
		s.tellLast(f.subscription.LoseSight)
	}
	s.unfollow()
	s.abort(f.query, dhcpv6.StatusQueryTerminated, text, why)
}

// replyOnce appends the LEASEQUERY-REPLY of the subscription if it was not sent yet.
func (s *sender) replyOnce() {
	if !s.following.accepted {
		s.tellLast(s.following.subscription.Next)
	}
}

// tellLast appends one more message of the subscription, which is about to end.
func (s *sender) tellLast(next func([]byte) ([]byte, bool, error)) {
	switch told, more, err := s.frame(next); {
	case err != nil:
		s.conn.log.Error("cannot write a message of a subscription that ends; closing the connection without it", transactionID(s.following.query.id), "error", err)
	case told && more:
		s.countUpdate()
	}
}

// pause lets the subscription release its view of the state before something that may take long.
func (s *sender) pause() {
	if s.following != nil {
		s.following.subscription.Pause()
	}
}

// await waits until the sender has something to do for its TCP connection, or until the subscription has sent nothing for
// its idle interval.
func (s *sender) await() {
	f := s.following
	if f == nil {
		<-s.conn.wake
		return
	}
	select {
	case <-s.conn.wake:
	case <-f.idle.C: // the timer may have run out long ago, while there were changes to send
		if left := time.Until(f.last.Add(s.idleInterval())); left > 0 {
			f.idle.Reset(left)
			return
		}
		f.due = true
		s.conn.news.Store(true)
	}
}

// dataTimeout is how long the requestor may take to read one buffer from its TCP connection.
func (s *sender) dataTimeout() time.Duration {
	if s.following != nil {
		return s.conn.server.config().Active.DataTimeout
	}
	return s.conn.server.config().DataTimeout
}
