package upstream

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"time"

	"github.com/leasehold/leasehold/feed"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// linger is how long what was stated waits for more before it is sent.
const linger = 10 * time.Millisecond

// sinkError is an error of the sink, which ends the source.
type sinkError struct{ err error }

func (e *sinkError) Error() string { return e.err.Error() }
func (e *sinkError) Unwrap() error { return e.err }

// asSinkError is the error of the sink in err, as the sink gave it. That tells it from an error of the upstream server.
func asSinkError(err error) error {
	if s, ok := errors.AsType[*sinkError](err); ok {
		return s.err
	}
	return nil
}

// changeWriter states to the sink, in the course of one statement, what the messages of the server come to. Its methods may be called by several
// goroutines.
type changeWriter struct {
	source    *Source
	ctx       context.Context // of Source.Run: what waits for the sink ends with it, not with a subscription
	statement uint32
	began     time.Time

	mu       sync.Mutex
	unread   unreadableClients
	unplaced clientsWithoutLink // with a subscription to everything
	proving  bool               // the statement has ended, and every client since could be read
	doubts   bool               // whether a binding that was stated may have ended since: the next statement decides
	told     []progress         // by query
	proofs   map[uint32]int64   // by run, the newest transaction, in seconds, that the server told of before and has told again: see released
	sink     feed.Sink
	change   *change
	news     []reportedBinding
	dirty    chan struct{} // of capacity 1: something was stated
	stop     chan struct{}
	running  sync.WaitGroup
}

// begin begins a full statement of what the upstream server has.
func (s *Source) begin(ctx context.Context, sink feed.Sink) (*changeWriter, error) {
	s.statement++
	s.forgetExpired()
	t := &changeWriter{source: s, ctx: ctx, statement: s.statement, began: time.Now(), proofs: map[uint32]int64{}, sink: sink, change: newChange(),
		told: make([]progress, len(s.queries)), dirty: make(chan struct{}, 1), stop: make(chan struct{})}
	if s.config.Everything {
		t.unplaced = clientsWithoutLink{}
	}
	defined := s.config.defined()
	if err := feed.BeginStatement(ctx, sink, feed.Statement{Links: len(defined) > 0}); err != nil {
		return nil, err
	}
	for _, l := range defined {
		if err := sink.Change(ctx, l); err != nil {
			return nil, err
		}
	}
	t.running.Go(t.flush)
	return t, nil
}

// forgetExpired forgets what has run out by the upstream server's clock.
func (s *Source) forgetExpired() {
	skew, _ := s.clock.skew()
	s.known.expire(time.Now().Add(skew).Unix() - arrivalJitter)
}

// close ends the statement of what the upstream server has where it is: what was stated is sent, and nothing is removed.
func (t *changeWriter) close() error {
	close(t.stop)
	t.running.Wait()
	return t.sink.Flush(t.ctx)
}

// end ends the statement of what the upstream server has: what it did not state is gone, unless the server may have lost it
// (see released). That is not known when clients could not be read that may have it still: then the statement is left at
// that, which is trouble.
func (t *changeWriter) end() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	err := t.unread.inDoubt(t.source.known, !t.source.ended)
	t.source.troubles.set(reading, err)
	if err != nil {
		return nil
	}
	t.source.forgetExpired()
	if t.source.clock.stepped() { // clients still have leases that have run out by the server's clock alone
		feed.ClockSetForward(t.sink)
	}
	for _, p := range t.source.known.released(t.statement, t.proofs) {
		old := t.source.known.entries[p]
		skew, _ := t.source.clock.skew()
		m := message{Client: &requestor.Client{}, now: time.Now().Add(skew).Unix(), skew: skew.Milliseconds(), jitter: arrivalJitter}
		// The server has not reported this end. The client may have moved to another source's server. So date the end before the last transaction.
		if err := t.state(t.change.end(t, &m, p, &old, old.last-arrivalJitter)); err != nil {
			return err
		}
	}
	t.source.known.sweep(t.statement)
	if err := t.sink.EndResync(t.ctx); err != nil {
		return &sinkError{err}
	}
	t.source.ended, t.proving = true, true
	t.source.prove(t.began)
	t.touch()
	return nil
}

// flush sends what was stated when nothing more came from the upstream server for a while. It also states the ends that have waited.
func (t *changeWriter) flush() {
	settled := time.After(settling) // then nil, as long as no end waits
	for {
		send := t.flushAndProve
		select {
		case <-settled:
			settled = nil
			send = func(context.Context) error { return t.settle() }
		case <-t.dirty:
			select {
			case <-time.After(linger):
			case <-t.stop:
				return
			}
		case <-t.stop:
			return
		}
		t.mu.Lock()
		err := send(t.ctx)
		if settled == nil && len(t.source.waiting) > 0 {
			settled = time.After(settling)
		}
		t.mu.Unlock()
		if err != nil {
			return // the end of ctx, which the next change or close meets as well
		}
	}
}

// flushAndProve sends what was stated. The caller holds mu.
func (t *changeWriter) flushAndProve(ctx context.Context) error {
	if err := t.sink.Flush(ctx); err != nil {
		return err
	}
	t.proveFlushed()
	return nil
}

// take states what a message of the upstream server says. The error is a *sinkError, or errFull.
func (t *changeWriter) take(c *requestor.Client, from answerSource) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c.Flaw != nil {
		t.source.refuse(c, netip.Prefix{}, c.Flaw)
	}
	if c.Unreadable {
		t.unread.add(c.DUID)
		t.proving = false
		return nil
	}
	if len(c.DUID) == 0 || noDUID(c.DUID) {
		return nil
	}
	m := t.describe(c, from)
	t.collect(&m)
	t.link(&m)
	moved := false
	for i := range t.news {
		n := &t.news[i]
		moved = moved || n.ended || !n.mine || !n.same
	}
	for i := range t.news {
		var err error
		switch n := &t.news[i]; {
		case !n.ended:
			err = t.upsert(&m, n, moved)
		case from.live:
			err = t.ended(&m, n)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// upsert states a binding that the upstream server told of. moved tells whether the message has one whose ends have moved,
// or that has ended: a newer transaction is then its.
func (t *changeWriter) upsert(m *message, n *reportedBinding, moved bool) error {
	t.goesOn(m, n.place) // also if the lease was forgotten meanwhile
	e := entry{lease: n.lease, client: m.client, relay: m.relay, statement: t.statement, link: m.on, teller: int16(m.query), run: m.run}
	if m.live { // what was only asked for nobody would tell the end of
		e.holders = 1 << (m.query % 64)
	}
	again := (n.mine || n.other) && n.old.statement == t.statement && n.old.teller != e.teller // another query has stated it already
	if again && n.last+m.jitter < n.old.last {
		if n.mine {
			n.old.holders |= e.holders
			return t.put(n.place, n.old)
		}
		return nil // older than what is known
	}
	unchanged := n.same && (moved || withinJitter(n.last, n.old.last, m.jitter))
	if unchanged {
		e.lease = n.old.lease
		if withinJitter(n.last, n.old.last, m.jitter) { // else it may have been granted anew
			if e.run = n.old.run; e.run != 0 && n.old.statement != t.statement {
				t.proofs[e.run] = max(t.proofs[e.run], e.last)
			}
		}
	}
	if n.mine && n.old.statement == t.statement {
		e.holders |= n.old.holders
	}
	if again && unchanged && e.relay == n.old.relay {
		n.old.holders = e.holders
		return t.put(n.place, n.old)
	}
	if err := t.put(n.place, e); err != nil {
		return err
	}
	c := t.change.upsert(t, m, n.place, &e)
	t.unplaced.note(n.place, &e, c.GetUpsert())
	return t.state(c)
}

func (t *changeWriter) put(p place, e entry) error { return t.source.known.put(p, e) }

// lacks reports whether the statement lacks a binding that the upstream server reported before.
func (t *changeWriter) lacks() bool {
	t.mu.Lock() // flush may be stating ends
	defer t.mu.Unlock()
	for _, e := range t.source.known.entries {
		if e.statement != t.statement {
			return true
		}
	}
	return false
}

// hasTold reports whether every query has told everything that the upstream server had at a moment.
func (t *changeWriter) hasTold(m moment) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.passed(m)
}

// hasDoubts reports whether the statement has a binding that the upstream server may no longer have.
func (t *changeWriter) hasDoubts() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.doubts
}

// state sends one change of the upstream server's leases to the cluster.
func (t *changeWriter) state(c *ingestv1.Change) error {
	if err := t.sink.Change(t.ctx, c); err != nil {
		return &sinkError{err}
	}
	t.touch()
	return nil
}

// touch wakes flush.
func (t *changeWriter) touch() {
	select {
	case t.dirty <- struct{}{}:
	default:
	}
}
