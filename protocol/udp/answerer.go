package udp

import (
	"context"
	"net"
	"time"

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
	family family
	out    *datagram.Writer
	raw    *datagram.Writer // of Config.Raw; nil when there is none
	port   uint16           // of the socket
	octets []byte           // the answers to send
	record recorder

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

// answerBatch answers queries over UDP from one view of the state, and drops those that have waited for Config.Hold.
//
// It waits for the view as long as the newest query can. With the deadline of the oldest, a backlog would never end: each attempt would have
// only the time between two queries.
func (a *answerer) answerBatch(l *queryBatch) {
	queries, hold := l.questions, a.server.config().Hold
	late := 0
	if a.open(queries, queries[len(queries)-1].arrived.Add(hold)) {
		for now := time.Now(); late < len(queries) && now.Sub(queries[late].arrived) >= hold; late++ {
			a.server.metrics.discard(leasequery.DiscardNotFresh, 1)
		}
	}
	a.family.answer(queries[late:])
	a.flush()
	a.record.flush()
	a.family.close()
	a.server.metrics.seconds.Observe(time.Since(queries[0].arrived).Seconds())
}

// newAnswerer returns an answerer with a queue and a writer of its own.
func newAnswerer(s *Server, conn *net.UDPConn) (*answerer, error) {
	out, err := datagram.NewWriter(conn)
	if err != nil {
		return nil, err
	}
	a := &answerer{server: s, room: newQueryQueue(s.metrics), out: out, octets: make([]byte, 0, answerOctets), record: recorder{log: s.config().Queries}}
	a.family = s.newFamily(a)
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

func (a *answerer) send(out *datagram.Writer) {
	_, octets, lost, err := out.Flush()
	m := a.server.metrics
	m.octets.Add(float64(octets))
	if lost > 0 {
		m.sendErrors.Add(float64(lost))
		a.server.log.Debug("cannot send answers over UDP; dropping them", "lost", lost, "error", err)
	}
}
