package udp

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/udp/datagram"
)

const (
	// answerOctets is how many octets of answers are gathered before they are sent.
	answerOctets = 640 << 10
	// answerRoom is what one more answer may take of them: a message, what the engine writes before it finds that it does not fit,
	// the relays' messages around it, and all of that in fragments.
	answerRoom = 288 << 10
)

// answerer answers the queries that wait in one queue for UDP.
type answerer struct {
	server *Server
	room   *queryQueue
	batch  *leasequery.Batch
	out    *datagram.Writer
	raw    *datagram.Writer // of Config.Raw; nil when there is none
	port   uint16           // of the socket
	octets []byte           // the answers to send
	relays chain
	record recorder
}

// answer answers queries over UDP until the reader has ended and the room is empty.
func (w *worker) answer() {
	a := &w.answerer
	for l := a.room.take(); l != nil; l = a.room.take() {
		a.answerBatch(l)
	}
}

// answerBatch answers queries over UDP from one view of the state. Each query waits for the view no longer than Config.Hold.
func (a *answerer) answerBatch(l *queryBatch) {
	began := l.questions[0].arrived
	for len(l.questions) > 0 {
		now := l.questions
		if a.open(l.questions[0].arrived.Add(a.server.config().Hold)) {
			now = a.expired(l)
		}
		for next := range slices.Chunk(now, leasequery.ExpectAhead) {
			for i := range next {
				a.batch.Expect(next[i].message())
			}
			for i := range next {
				a.answerQuery(&next[i])
			}
		}
		a.flush()
		a.record.flush()
		a.batch.Close()
		a.room.mu.Lock()
		l.questions = append(l.questions[:0], l.questions[len(now):]...)
		a.room.mu.Unlock()
	}
	a.server.metrics.seconds.Observe(time.Since(began).Seconds())
}

// open gets a view of the state for queries over UDP, and waits for it until the deadline. late is true when the deadline
// has passed: for queries that came later there may still be a view. If there is no view for another reason, there is none
// for any query.
func (a *answerer) open(deadline time.Time) (late bool) {
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
	a.room.waiting(time.Now())
	defer a.room.waiting(time.Time{})
	err := a.batch.Open(ctx)
	switch {
	case err == nil:
		a.server.metrics.views.Inc()
	case ctx.Err() != nil:
		return true
	default:
		a.server.log.Debug("cannot answer leasequeries over UDP; dropping them", "error", err)
	}
	return false
}

// expired returns the queries over UDP that have waited for Config.Hold: at least the first.
func (a *answerer) expired(l *queryBatch) []query {
	now := time.Now()
	n := 1
	for n < len(l.questions) && now.Sub(l.questions[n].arrived) >= a.server.config().Hold {
		n++
	}
	return l.questions[:n]
}

// answerQuery answers one query over UDP, or counts why it gets no answer.
func (a *answerer) answerQuery(q *query) {
	begin := len(a.octets)
	r := leasequery.Request{
		Message: q.message(),
		Peer:    netip.AddrPortFrom(q.from.Addr, q.from.Port), Requestor: q.requestor, Over: leasequery.UDP,
	}
	to := datagram.Outgoing{To: q.from, Local: q.local, Interface: q.iface}
	if q.local.IsMulticast() {
		to.Local = a.server.config().Source
	}
	var err error
	if q.inner > 0 {
		err = a.relayed(q, r, &to)
	} else {
		a.octets, err = a.batch.Answer(a.octets, r)
	}
	switch {
	case err != nil:
		a.octets = a.octets[:begin]
		a.discard(err)
		return
	case len(a.octets)-begin > maxDatagram:
		a.octets = a.octets[:begin]
		a.server.metrics.discard(discardTooLarge, 1)
		return
	case q.inner > 0:
		a.server.metrics.relayed.Inc()
	default:
		a.server.metrics.direct.Inc()
	}
	a.recordAnswer(q, r.Message)
	to.Octets = a.octets[begin:len(a.octets):len(a.octets)]
	full := false
	if tooLarge(to.Octets) && a.raw != nil && !to.Local.IsUnspecified() && !to.Local.IsMulticast() {
		a.fragments(to)
	} else {
		full = a.out.Add(to)
	}
	if full || len(a.octets) > cap(a.octets)-answerRoom {
		a.flush()
	}
}

// fragments sends an answer over UDP in packets that fit through every link.
func (a *answerer) fragments(to datagram.Outgoing) {
	a.server.metrics.fragmented.Inc()
	begin := len(a.octets)
	from := netip.AddrPortFrom(to.Local, a.port)
	var size int
	a.octets, size = appendFragments(a.octets, to.Octets, from, netip.AddrPortFrom(to.To.Addr, to.To.Port), rand.Uint32())
	to.To.Port = 0
	for packets := a.octets[begin:]; len(packets) > 0; packets = packets[len(to.Octets):] {
		to.Octets = packets[:min(size, len(packets))]
		if a.raw.Add(to) {
			a.send(a.raw)
		}
	}
}

// relayed answers a query over UDP that came through relays: it puts the answer into as many Relay-reply messages as the
// query came in (RFC 8415 19.3).
func (a *answerer) relayed(q *query, r leasequery.Request, to *datagram.Outgoing) (err error) {
	if reason := a.relays.parse(q.octets, a.server.config().MaxHops); reason != "" {
		return &leasequery.DiscardError{Reason: reason} // cannot happen: it was checked before
	}
	if !a.relays.fromPort() {
		to.To.Port = a.server.config().RelayPort
	}
	if to.To.Scope == 0 {
		to.Interface = 0 // routes lead to a relay; the interface is only for requestors on the link (RFC 8415 18.3.10)
	}
	begin := len(a.octets)
	a.octets = a.relays.open(a.octets)
	r.Envelope = len(a.octets) - begin
	if s, text := a.relays.vpn(); s != dhcpv6.StatusSuccess {
		a.octets, err = a.batch.Refuse(a.octets, r, s, text)
	} else {
		a.octets, err = a.batch.Answer(a.octets, r)
	}
	if err == nil {
		a.relays.close(a.octets)
	}
	return err
}

// flush sends the collected answers over UDP.
func (a *answerer) flush() {
	a.send(a.out)
	if a.raw != nil {
		a.send(a.raw)
	}
	a.octets = a.octets[:0]
}

func (a *answerer) send(out *datagram.Writer) {
	_, octets, lost, err := out.Flush()
	m := a.server.metrics
	m.octets.Add(float64(octets))
	if lost > 0 {
		m.sendErrors.Add(float64(lost))
		a.server.log.Debug("cannot send answers over UDP; dropping them", "lost", lost, "error", err)
	}
}

// discard counts a query over UDP that gets no answer because package leasequery refused it.
func (a *answerer) discard(err error) {
	reason := "leasequery"
	if d, ok := errors.AsType[*leasequery.DiscardError](err); ok {
		reason = d.Reason
	}
	a.server.metrics.discard(reason, 1)
}
