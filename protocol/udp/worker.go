package udp

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/leasehold/leasehold/protocol/udp/datagram"
)

// readPause is how long a reader waits after an error that may pass, such as a lack of memory.
const readPause = 10 * time.Millisecond

// worker serves one UDP socket.
type worker struct {
	server *Server
	conn   net.PacketConn
	in     reader
	room   *queryQueue
	family family
	taken  query    // the reader's: here it needs no allocation
	vetted []query  // the reader's: what of one read gets an answer
	record recorder // the reader's

	answerers []*answerer
}

func newWorker(s *Server, conn net.PacketConn) (*worker, error) {
	in, err := newReader(conn)
	if err != nil {
		return nil, err
	}
	first, err := newAnswerer(s, conn)
	if err != nil {
		return nil, err
	}
	w := &worker{server: s, conn: conn, in: in, room: first.room, family: first.family, vetted: make([]query, 0, datagram.Slots),
		record: recorder{log: s.config().Queries}, answerers: []*answerer{first}}
	if _, is := first.family.(*ipv4); is {
		second, err := newAnswerer(s, conn)
		if err != nil {
			return nil, err
		}
		first.unproven, second.proves, w.answerers = second.room, true, append(w.answerers, second)
	}
	return w, nil
}

// read reads queries from the UDP socket until ctx ends or the socket can no longer be read.
func (w *worker) read(ctx context.Context) error {
	defer w.room.end()
	m := w.server.metrics
	overflow := w.in.Overflow()
	for {
		n, err := w.in.Read()
		switch {
		case err == nil:
		case ctx.Err() != nil && errors.Is(err, os.ErrDeadlineExceeded):
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("read leasequery at %v: %w", w.conn.LocalAddr(), err)
		default:
			m.readErrors.Inc()
			w.server.log.Warn("cannot read leasequeries over UDP; trying again until it succeeds", "error", err)
			pause := time.NewTimer(readPause)
			select {
			case <-pause.C:
			case <-ctx.Done():
				pause.Stop()
			}
			continue
		}
		m.received.Add(float64(n))
		now := time.Now()
		w.vetted = w.vetted[:0]
		for i := range n {
			w.take(w.in.At(i), now)
		}
		if w.in.Overflow() != overflow {
			m.dropped.Add(float64(w.in.Overflow() - overflow))
			overflow = w.in.Overflow()
		}
		w.room.add(w.vetted, now)
		clear(w.vetted)
		w.record.flush()
	}
}

// take checks one datagram: it goes into the queue, or is counted and dropped.
func (w *worker) take(d datagram.Datagram, now time.Time) {
	q := &w.taken
	*q = query{octets: d.Octets, end: len(d.Octets), from: d.From, local: d.Local, iface: d.Interface, arrived: now}
	if reason := w.vet(q, d.Truncated, now); reason != "" {
		w.server.metrics.discard(reason, 1)
		w.recordDropped(q, reason, now)
		return
	}
	w.vetted = append(w.vetted, *q)
}

// vet returns why a datagram gets no answer from the UDP server, or "".
func (w *worker) vet(q *query, truncated bool, now time.Time) (reason string) {
	s := w.server
	if !s.answering() { // first: a node that starts may not have its policy yet
		return discardStarting
	}
	rules := s.rules.Load()
	requestor, ok := rules.policy.Lookup(q.from.Addr)
	if !ok {
		if _, asks := w.family.describe(q.octets); asks {
			s.strangers.Asked(q.from.Addr)
		}
		return discardStranger
	}
	q.requestor = requestor
	switch {
	case q.local.IsMulticast() && rules.config.Leader == nil:
		return discardMulticast
	case q.local.IsMulticast() && !rules.config.Leader():
		return discardNotLeader
	case truncated:
		return discardTruncated
	}
	if reason := w.family.check(q, rules); reason != "" { // before the rate: a relay also sends its clients' messages
		return reason
	}
	rate, burst := requestor.Limit(rules.config.Rate, rules.config.Burst)
	if !s.limiter.allow(q.from.Addr, rate, burst, now) || q.giaddr.IsValid() && !s.byGiaddr.allow(q.giaddr, rate, burst, now) {
		return discardRate
	}
	return ""
}
