package upstream

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/retry"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// minFirstAnswer is the minimum timeout for the server's first message on a connection. A timeout is treated like a closed connection, because
// some servers accept more connections than they serve.
const minFirstAnswer = 15 * time.Second

// firstAnswerTimeout returns the timeout for the server's first message. It is at least twice the longest delay so far, because some servers
// search slowly.
func (s *Source) firstAnswerTimeout() time.Duration {
	return max(minFirstAnswer, 2*time.Duration(s.slowest.Load()))
}

// maxFailures is the number of failed attempts per server after which the source gives up a subscription that no server has accepted yet.
const maxFailures = 2

var (
	errResyncDue    = errors.New("a resync is due")
	errNotSupported = errors.New("no server accepts the subscription")
	errNoRoom       = errors.New("the server answers on too few connections at once")
	errRefused      = errors.New("every subscription is refused")
)

// session is one set of subscriptions, and one resync. Each subscription begins with a bulk query for the existing bindings.
type session struct {
	source *Source
	writer *changeWriter
	cancel context.CancelCauseFunc

	mu          sync.Mutex
	watches     []*watch
	complete    int    // number of watches that have reported all existing bindings
	completeAt  moment // when the last watch became complete
	settled     int    // number of watches that are complete or have failed
	resting     int    // number of watches that were refused, and wait for their next attempt
	accepted    bool   // whether the server has accepted any subscription
	resyncEnded bool
	doubtful    bool // whether an early resync is scheduled, because a binding that was sent may have ended
	due         *time.Timer
}

// watch is one subscription.
type watch struct {
	name         string
	query        requestor.ActiveQuery
	accepted     bool      // whether the server has accepted the subscription, and the source has not given it up since
	refusedSince time.Time // when servers began to refuse or close this previously accepted subscription; reset by a new acceptance or a DNS failure
	refusedBy    string    // the first server that refused or closed the subscription; if this server becomes unreachable, refusedSince is reset too
	complete     bool
	settled      chan struct{} // closed when the watch is complete or has failed
	asked        time.Time     // at or before the start of the newest attempt
	failures     int           // consecutive failures of the subscription; after it is accepted, those of its bulk query
	blocked      time.Duration // how long the sink has blocked this subscription's messages; only handleEvent uses this field
	resume       uint32        // the base time from which a later subscription can continue without a gap; valid if resumable is set
	resumable    bool
	run          uint32      // number of the current connection (see table.released); only handleEvent uses this field
	catchUp      *time.Timer // ends the session if the server never reports the end of the catch-up phase
	giveUp       context.CancelCauseFunc
}

// subscribe runs the subscriptions until the next resync is due, and then returns nil. It returns an error if the subscriptions have failed.
func (s *Source) subscribe(ctx context.Context, sink feed.Sink) error {
	return s.withWriter(ctx, sink, func(t *changeWriter) error {
		within, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		x := &session{source: s, writer: t, cancel: cancel, watches: s.watches(t)}
		err := x.run(within)
		if ctx.Err() != nil { // as after a reload
			s.resume = x.resumeTimes()
		}
		switch {
		case errors.Is(context.Cause(within), errResyncDue) && asSinkError(err) == nil:
			if !x.doubtful {
				s.doubtful = 0
			}
			s.resume = x.resumeTimes()
			return nil
		case (errors.Is(context.Cause(within), errNotSupported) || errors.Is(context.Cause(within), errNoRoom)) && asSinkError(err) == nil:
			return context.Cause(within)
		}
		return err
	})
}

// run starts the subscriptions, and waits until all have ended. It starts each one when the previous one is complete or has failed, so that
// the server answers only one bulk query at a time.
func (x *session) run(ctx context.Context) error {
	ends := make(chan error, len(x.watches))
	var running sync.WaitGroup
	for i, w := range x.watches {
		running.Go(func() { ends <- x.follow(ctx, i, w) })
		select {
		case <-w.settled:
		case <-ctx.Done():
		}
	}
	running.Wait()
	close(ends)
	x.stop()
	var errs []error
	for err := range ends {
		if f := asSinkError(err); f != nil {
			return err
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// stop stops the session's timers.
func (x *session) stop() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.due != nil {
		x.due.Stop()
	}
	for _, w := range x.watches {
		w.stopCatchUpTimer()
	}
}

// handleEvent handles an event of subscription number i.
func (x *session) handleEvent(i int, w *watch, e *requestor.Event) error {
	s, now := x.source, time.Now()
	if e.HasBaseTime && !e.Recovered && e.Kind != requestor.EventTerminated && s.clock.sample(e.BaseTime, now, w.blocked) {
		w.blocked = 0
	}
	defer func() { w.blocked += time.Since(now) }()
	switch from := (answerSource{query: i, link: s.linkOf(i, e), live: true, guessed: e.Recovered}); {
	case e.Kind == requestor.EventSubscribed:
		w.run = s.runs.Add(1)
	case e.Kind == requestor.EventChange:
		if !e.Recovered {
			from.run = w.run
		}
		if err := x.writer.handleClient(e.Client, from); err != nil {
			return err
		}
	}
	x.writer.recordEvent(i, e)
	x.mu.Lock()
	defer x.mu.Unlock()
	x.recordResumePoint(w, e)
	switch e.Kind {
	case requestor.EventSubscribed:
		w.accepted, w.failures, w.refusedSince, x.accepted = true, 0, time.Time{}, true
		if e.HasBaseTime {
			s.clock.sampleAnswer(e.BaseTime, w.asked, now)
		}
		if !s.tooFewConnections { // otherwise only the end of the resync shows that the server has enough connections now
			s.troubles.set(subscribing, nil)
		}
		s.troubles.set(w.name, nil)
	case requestor.EventTerminated:
		s.troubles.set(w.name, e.Err)
	case requestor.EventDataMissing:
		s.config.Logger.Info("the server cannot report every change; asking it for everything", "query", w.name)
	case requestor.EventCatchUpComplete:
		s.troubles.set(w.name, nil)
		if e.Recovered {
			for n := range w.query.Recover { // the bulk queries of a subscription to everything, which were all answered completely
				s.troubles.set(s.queries[n].name, nil)
			}
			return x.markComplete(w)
		}
	}
	return x.endResyncIfReady()
}

// markComplete records that a subscription, or the query that replaces it, has reported all existing bindings. The caller holds mu.
func (x *session) markComplete(w *watch) error {
	if !w.complete {
		w.complete = true
		if x.complete++; x.complete == len(x.watches) {
			x.completeAt = x.source.now()
		}
	}
	x.settleLocked(w)
	if x.resyncEnded { // a recovery that was completed after the resync may also have left doubts
		x.resyncSoonIfInDoubt()
	}
	return x.endResyncIfReady()
}

// endResyncIfReady ends the resync once it is certain that the unreported bindings are gone from the server. The queries were first answered
// one after the other, so a client may have moved to a query that was already answered. Therefore every query must also have reported all
// changes up to x.completeAt. The caller holds mu.
func (x *session) endResyncIfReady() error {
	if x.resyncEnded || x.complete < len(x.watches) || !x.writer.hasPassed(x.completeAt) {
		return nil
	}
	x.resyncEnded = true
	if err := x.writer.end(); err != nil {
		return err
	}
	x.due.Reset(retry.Jittered(x.source.config.Every))
	x.source.tooFewConnections = false
	x.source.troubles.set(subscribing, nil)
	x.resyncSoonIfInDoubt()
	return nil
}

// resyncSoonIfInDoubt schedules an early resync if the server may no longer have a binding that was sent. Only a resync can decide that. The delay grows
// each time that this happens in a row, because with some servers it happens after every resync. The subscriptions continue meanwhile. The caller holds
// mu.
func (x *session) resyncSoonIfInDoubt() {
	if x.doubtful || !x.writer.hasDoubts() {
		return
	}
	x.doubtful = true
	x.source.doubtful++
	x.due.Reset(x.source.pause(x.source.doubtful, true))
}

// linkOf returns the link of the query that has produced the event e of subscription i. A subscription to everything has no link, but the bulk
// queries of its recovery may have one.
func (s *Source) linkOf(i int, e *requestor.Event) int {
	switch {
	case !s.config.Everything:
		return s.queries[i].link
	case e.FoundBy > 0:
		return s.queries[e.FoundBy-1].link
	}
	return noLink
}
