package udp

import (
	"context"
	"net"
	"slices"
	"time"

	"github.com/leasehold/leasehold/internal/partial"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/udp/datagram"
)

const (
	// answerOctets is how many octets of answers are gathered before they are sent.
	answerOctets = 640 << 10
	// answerRoom is what one more answer may take of them: a message, what the engine writes before it finds that it does not fit,
	// the relays' messages around it, and all of that in fragments.
	answerRoom = 288 << 10
	// turn is how long an answerer works before it looks who else is waiting. It is enough for a full queue of ordinary queries, and leaves
	// time for two proofs within the default of Config.Hold.
	turn = 50 * time.Millisecond
	// aloneDelay is how late a node that is cut off answers, so that the answer of a ready node comes first.
	aloneDelay = partial.DatagramPatience
)

// answerer answers the queries that wait in one queue for UDP.
type answerer struct {
	server *Server
	room   *queryQueue
	family family
	out    writer
	raw    *datagram.Writer // of Config.Raw; nil when there is none
	port   uint16           // of the socket
	octets []byte           // the answers to send
	record recorder

	accounts accounts

	// DHCPv4 has two answerers for a socket. The first passes the queries that have found no lease to the second, which asks the agents for a
	// look. So no lease waits for an agent.
	unproven *queryQueue // the second one's queue; nil in the second one, and for DHCPv6
	proves   bool        // whether this is the second one
}

// run answers queries over UDP until the reader has ended and the room is empty.
func (a *answerer) run() {
	if a.unproven != nil {
		defer a.unproven.end()
	}
	for l := a.room.take(); l != nil; l = a.room.take() {
		a.answerBatch(l)
	}
}

// answerBatch answers queries over UDP from one view of the state, for one turn, and leaves the rest in l.left. It drops those that have waited
// for Config.Hold.
//
// It waits for the view as long as the newest query can. With the deadline of the oldest, a backlog would never end: each attempt would have
// only the time between two queries.
func (a *answerer) answerBatch(l *queryBatch) {
	queries, hold := l.questions, a.server.config().Hold
	oldest, newest := queries[0].arrived, queries[0].arrived
	for i := range queries { // those that were left are in no order of time
		if at := queries[i].arrived; at.Before(oldest) {
			oldest = at
		} else if at.After(newest) {
			newest = at
		}
	}
	if queries[0].left {
		a.accounts.order(queries, time.Now())
	}
	if a.open(queries, newest.Add(hold)) {
		if a.family.alone() && !queries[0].left { // a query may wait for the batch before it and for its own, and must not become too old
			a.room.rest(newest.Add(min(aloneDelay, hold/3)))
		}
		l.left = a.answerTurn(a.dropLate(queries, oldest, hold), hold)
	} else {
		for i := range queries {
			a.family.answer(&queries[i])
		}
	}
	a.flush()
	a.record.flush()
	a.family.close()
	a.server.metrics.seconds.Observe(time.Since(oldest).Seconds())
}

// dropLate returns the queries that are still worth an answer now that there is a view.
func (a *answerer) dropLate(queries []query, oldest time.Time, hold time.Duration) []query {
	limit := time.Now().Add(-hold)
	if oldest.After(limit) {
		return queries
	}
	return slices.DeleteFunc(queries, func(q query) bool {
		switch {
		case q.arrived.After(limit):
			return false
		case q.left:
			a.server.metrics.discard(discardLate, 1)
		default:
			a.server.metrics.discard(leasequery.DiscardNotFresh, 1)
		}
		return true
	})
}

// answerTurn answers queries until the turn is over, charges their senders, and returns the rest.
func (a *answerer) answerTurn(queries []query, hold time.Duration) (left []query) {
	began := time.Now()
	now := began
	for i := range queries {
		if now.Sub(began) >= turn {
			return queries[i:]
		}
		if i%leasequery.ExpectAhead == 0 {
			a.family.expect(queries[i:min(i+leasequery.ExpectAhead, len(queries))])
		}
		q, before := &queries[i], now
		if now.Sub(q.arrived) >= hold {
			a.server.metrics.discard(discardLate, 1)
			continue
		}
		a.family.answer(q)
		now = began.Add(time.Since(began)) // reads one clock; time.Now reads two
		a.accounts.charge(q.from.Addr, now.Sub(before), now)
	}
	return nil
}

// newAnswerer returns an answerer with a queue and a writer of its own.
func newAnswerer(s *Server, conn net.PacketConn) (*answerer, error) {
	out, err := newWriter(conn)
	if err != nil {
		return nil, err
	}
	a := &answerer{server: s, room: newQueryQueue(s.metrics), out: out, octets: make([]byte, 0, answerOctets), record: recorder{log: s.config().Queries}}
	a.family, a.accounts = s.newFamily(a), newAccounts()
	if at, ok := conn.LocalAddr().(*net.UDPAddr); ok {
		a.port = at.AddrPort().Port()
	}
	if s.config().Raw != nil {
		a.raw, err = datagram.NewRawWriter(s.config().Raw)
	}
	return a, err
}

// open gets a view of the state for queries over UDP, and waits for it until the deadline. It reports whether there is one.
func (a *answerer) open(queries []query, deadline time.Time) bool {
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
	a.room.waiting(time.Now())
	defer a.room.waiting(time.Time{})
	if err := a.family.open(ctx, queries); err != nil {
		a.server.log.Debug("cannot answer leasequeries over UDP; dropping them", "error", err)
		return false
	}
	a.server.metrics.views.Inc()
	return true
}

// added sends the collected answers if there is no room for another. full says that a writer has none.
func (a *answerer) added(full bool) {
	if full || len(a.octets) > cap(a.octets)-answerRoom {
		a.flush()
	}
}

// flush sends the collected answers over UDP.
func (a *answerer) flush() {
	a.send(a.out)
	if a.raw != nil {
		a.send(a.raw)
	}
	a.octets = a.octets[:0]
}

func (a *answerer) send(out writer) {
	_, octets, lost, err := out.Flush()
	m := a.server.metrics
	m.octets.Add(float64(octets))
	if lost > 0 {
		m.sendErrors.Add(float64(lost))
		a.server.log.Debug("cannot send answers over UDP; dropping them", "lost", lost, "error", err)
	}
}
