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

// linger is how long a change waits for more changes before the sink is flushed.
const linger = 10 * time.Millisecond

// sinkError is an error of the sink, which ends the source.
type sinkError struct{ err error }

func (e *sinkError) Error() string { return e.err.Error() }
func (e *sinkError) Unwrap() error { return e.err }

// asSinkError returns the sink's original error if err wraps a *sinkError. It returns nil for other errors, such as those of the upstream
// server.
func asSinkError(err error) error {
	if s, ok := errors.AsType[*sinkError](err); ok {
		return s.err
	}
	return nil
}

// changeWriter converts the server's messages to changes, and sends them to the sink. Each resync has its own changeWriter. It is safe for
// concurrent use.
type changeWriter struct {
	source *Source
	ctx    context.Context // the context of Source.Run, so that the end of a subscription does not cancel a wait for the sink
	resync uint32
	began  time.Time

	mu       sync.Mutex
	unread   unreadableClients
	unplaced clientsWithoutLink // the prefixes that were sent without a link; nil unless Config.Everything is set
	proving  bool               // whether the time for Look may advance: the resync has ended, and no client was unreadable since
	doubts   bool               // whether a binding that was sent may have ended since; the next resync decides
	progress []progress         // for each query, the time up to which it has reported everything
	proofs   map[uint32]int64   // for each run, the time in seconds of its newest transaction that the server has repeated unchanged (see table.released)
	sink     feed.Sink
	change   *change
	reported []reportedBinding
	dirty    chan struct{} // capacity 1: signalled when there is something to flush
	stop     chan struct{}
	running  sync.WaitGroup
}

// begin begins a resync, sends the links, and returns the resync's writer.
func (s *Source) begin(ctx context.Context, sink feed.Sink) (*changeWriter, error) {
	s.resync++
	s.forgetExpired()
	t := &changeWriter{source: s, ctx: ctx, resync: s.resync, began: time.Now(), proofs: map[uint32]int64{}, sink: sink, change: newChange(),
		progress: make([]progress, len(s.queries)), dirty: make(chan struct{}, 1), stop: make(chan struct{})}
	if s.config.Everything {
		t.unplaced = clientsWithoutLink{}
	}
	defined := s.config.linkChanges()
	if err := sink.BeginResync(ctx, feed.Statement{Links: len(defined) > 0}); err != nil {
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

// forgetExpired removes the bindings that have expired by the server's clock.
func (s *Source) forgetExpired() {
	skew, _ := s.clock.skew()
	s.known.expire(time.Now().Add(skew).Unix() - arrivalJitter)
}

// close stops the writer, and flushes the pending changes. It does not end the resync, so nothing is removed.
func (t *changeWriter) close() error {
	close(t.stop)
	t.running.Wait()
	return t.sink.Flush(t.ctx)
}

// end ends the resync. Bindings that are missing from the resync end, unless the server may have lost them (see table.released). If a missing binding may
// belong to an unreadable client, end reports a problem instead, and leaves the resync incomplete.
func (t *changeWriter) end() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	err := t.unread.inDoubt(t.source.known, !t.source.hasResynced)
	t.source.troubles.set(reading, err)
	if err != nil {
		return nil
	}
	t.source.forgetExpired()
	if t.source.clock.stepped() { // clients still have leases that have run out by the server's clock alone
		t.sink.ClockSetForward()
	}
	for _, p := range t.source.known.released(t.resync, t.proofs) {
		old := t.source.known.entries[p]
		skew, _ := t.source.clock.skew()
		m := message{Client: &requestor.Client{}, now: time.Now().Add(skew).Unix(), skew: skew.Milliseconds(), jitter: arrivalJitter}
		// The server has not reported this end. The client may have moved to another source's server. So date the end before the last transaction.
		if err := t.send(t.change.end(t, &m, p, &old, old.last-arrivalJitter)); err != nil {
			return err
		}
	}
	t.source.known.sweep(t.resync)
	if err := t.sink.EndResync(t.ctx); err != nil {
		return &sinkError{err}
	}
	t.source.hasResynced, t.proving = true, true
	t.source.prove(t.began)
	t.wakeFlush()
	return nil
}

// flush runs in its own goroutine. It flushes the sink shortly after each change, and sends the waiting ends when they are due.
func (t *changeWriter) flush() {
	settled := time.After(maxReportDelay) // nil while no end is waiting
	for {
		send := t.flushAndProve
		select {
		case <-settled:
			settled = nil
			send = func(context.Context) error { return t.sendDueEnds() }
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
			settled = time.After(maxReportDelay)
		}
		t.mu.Unlock()
		if err != nil {
			return // ctx has ended; the next change or close gets the same error
		}
	}
}

// flushAndProve flushes the sink, and updates the proof. The caller holds mu.
func (t *changeWriter) flushAndProve(ctx context.Context) error {
	if err := t.sink.Flush(ctx); err != nil {
		return err
	}
	t.proveFlushed()
	return nil
}

// handleClient sends the changes that follow from one client in an answer. The error is a *sinkError, or errFull.
func (t *changeWriter) handleClient(c *requestor.Client, from answerSource) error {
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
	m := t.newMessage(c, from)
	t.collect(&m)
	t.findLink(&m)
	moved := false
	for i := range t.reported {
		n := &t.reported[i]
		moved = moved || n.ended || !n.sameClient || !n.same
	}
	for i := range t.reported {
		var err error
		switch n := &t.reported[i]; {
		case !n.ended:
			err = t.upsert(&m, n, moved)
		case from.live:
			err = t.handleEnd(&m, n)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// upsert sends a binding that the server has reported. moved is true if any binding in the message is new, has new lifetimes or has ended. The server
// reports one transaction time for the whole message. So if moved is true, an unchanged binding keeps its old transaction time.
func (t *changeWriter) upsert(m *message, n *reportedBinding, moved bool) error {
	t.cancelOlderEnd(m, n.key) // also if the lease was forgotten meanwhile
	e := entry{lease: n.lease, client: m.client, relay: m.relay, resync: t.resync, link: m.on, lastQuery: int16(m.query), run: m.run}
	if m.live { // only a subscription will report the end of the binding
		e.holders = 1 << (m.query % 64)
	}
	again := (n.sameClient || n.otherClient) && n.old.resync == t.resync && n.old.lastQuery != e.lastQuery // another query has already reported it
	if again && n.last+m.jitter < n.old.last {
		if n.sameClient {
			n.old.holders |= e.holders
			return t.put(n.key, n.old)
		}
		return nil // older than what is known
	}
	unchanged := n.same && (moved || withinJitter(n.last, n.old.last, m.jitter))
	if unchanged {
		e.lease = n.old.lease
		if withinJitter(n.last, n.old.last, m.jitter) { // else it may have been granted anew
			if e.run = n.old.run; e.run != 0 && n.old.resync != t.resync {
				t.proofs[e.run] = max(t.proofs[e.run], e.last)
			}
		}
	}
	if n.sameClient && n.old.resync == t.resync {
		e.holders |= n.old.holders
	}
	if again && unchanged && e.relay == n.old.relay {
		n.old.holders = e.holders
		return t.put(n.key, n.old)
	}
	if err := t.put(n.key, e); err != nil {
		return err
	}
	c := t.change.upsert(t, m, n.key, &e)
	t.unplaced.note(n.key, &e, c.GetUpsert())
	return t.send(c)
}

func (t *changeWriter) put(p bindingKey, e entry) error { return t.source.known.put(p, e) }

// lacks reports whether the resync lacks a binding that the server reported before.
func (t *changeWriter) lacks() bool {
	t.mu.Lock() // flush may be sending ends
	defer t.mu.Unlock()
	for _, e := range t.source.known.entries {
		if e.resync != t.resync {
			return true
		}
	}
	return false
}

// hasPassed is like passed, but takes the lock.
func (t *changeWriter) hasPassed(m moment) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.passed(m)
}

// hasDoubts reports whether the resync has a binding that the server may no longer have.
func (t *changeWriter) hasDoubts() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.doubts
}

// send passes one change to the sink.
func (t *changeWriter) send(c *ingestv1.Change) error {
	if err := t.sink.Change(t.ctx, c); err != nil {
		return &sinkError{err}
	}
	t.wakeFlush()
	return nil
}

// wakeFlush wakes the goroutine that runs flush.
func (t *changeWriter) wakeFlush() {
	select {
	case t.dirty <- struct{}{}:
	default:
	}
}
