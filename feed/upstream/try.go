package upstream

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/leasehold/leasehold/feed/internal/retry"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// errNotAccepted stops the retries of one subscription that no server accepts. It is used when other subscriptions were accepted.
var errNotAccepted = errors.New("no server accepts this subscription")

// follow runs one subscription until ctx ends, or until an error ends all subscriptions. If no server accepts the subscription, follow sends the
// subscription's bulk query instead. It tries to subscribe again later, as long as another subscription is running.
func (x *session) follow(ctx context.Context, i int, w *watch) error {
	for {
		err := x.try(ctx, i, w)
		x.cancelIfFatal(err)
		refused := isRefusal(err) || errors.Is(err, errNotAccepted) // each failed attempt was noted already
		if !refused && ctx.Err() == nil {
			x.recordFailure(w, "", err)
		}
		if !refused || !x.pollAndWait(ctx, i, w, err) {
			x.settle(w)
			return err
		}
	}
}

// cancelIfFatal ends the session if err affects all subscriptions.
func (x *session) cancelIfFatal(err error) {
	if asSinkError(err) != nil || errors.Is(err, errFull) || errors.Is(err, requestor.ErrTableFull) {
		x.cancel(err)
	}
	if allAttempts(err, hasStatus(dhcpv6.StatusNotSupported)) {
		x.mu.Lock()
		defer x.mu.Unlock()
		if !x.accepted {
			x.cancel(fmt.Errorf("%w: %w", errNotSupported, err))
		}
	}
}

// allAttempts reports whether the error of every attempt in err satisfies the given predicate.
func allAttempts(err error, is func(error) bool) bool {
	if all, ok := errors.AsType[*requestor.AttemptsError](err); ok {
		return !slices.ContainsFunc(all.Attempts, func(a requestor.Attempt) bool { return !is(a.Err) })
	}
	return is(err)
}

// hasStatus returns a function that reports whether an error is an answer with the status s and no data.
func hasStatus(s dhcpv6.Status) func(error) bool {
	return func(err error) bool {
		status, ok := errors.AsType[*requestor.StatusError](err)
		return ok && !status.Partial && status.Status == s
	}
}

// try subscribes, and handles events until the subscription ends. The error wraps errNotAccepted if further attempts are useless for now.
func (x *session) try(ctx context.Context, i int, w *watch) error {
	s := x.source
	within, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	x.mu.Lock()
	w.asked, w.failures, w.giveUp = time.Now(), 0, cancel
	x.mu.Unlock()
	config := s.requestor(func(a requestor.Attempt) { x.recordFailure(w, a.Server, a.Err) })
	config.FirstAnswer = s.firstAnswerTimeout()
	err := requestor.Watch(within, s.servers(), config, w.query, func(e *requestor.Event) error { return x.handleEvent(i, w, e) })
	if cause := context.Cause(within); errors.Is(cause, errNotAccepted) {
		return cause
	}
	return err
}

// pollAndWait sends the bulk query of a refused subscription, and waits until the next attempt is due. It returns false if there is no next
// attempt: ctx has ended, or all subscriptions are refused.
func (x *session) pollAndWait(ctx context.Context, i int, w *watch, why error) bool {
	w.query.StartTime = nil // too old for the next try
	x.mu.Lock()
	w.stopCatchUpTimer()
	x.resting++
	if x.resting == len(x.watches) {
		x.cancel(errRefused)
	}
	x.mu.Unlock()
	if ctx.Err() == nil {
		x.ask(ctx, i, w, why)
	}
	x.settle(w)
	ended := retry.PauseFor(ctx, retry.Jittered(x.source.config.pollInterval()))
	x.mu.Lock()
	defer x.mu.Unlock()
	x.resting--
	return ended == nil
}

// ask sends the bulk query that replaces subscription number i. why is the error of the subscription.
func (x *session) ask(ctx context.Context, i int, w *watch, why error) {
	s := x.source
	err := s.ask(ctx, x.writer, i, s.firstAnswerTimeout())
	for n := 1; n < maxAttempts && turnedAway(err) && retry.PauseFor(ctx, retry.Jittered(s.pause(n, false))) == nil; n++ { // the server may be a cluster that is electing a leader
		err = s.ask(ctx, x.writer, i, s.firstAnswerTimeout())
	}
	s.closeIdle()
	if err == nil {
		x.mu.Lock()
		err = x.markComplete(w)
		x.mu.Unlock()
	}
	x.cancelIfFatal(err)
	switch {
	case ctx.Err() != nil:
	case turnedAway(err) && !s.away[i]: // the other subscriptions may hold all connections that the server allows
		x.mu.Lock()
		defer x.mu.Unlock()
		x.cancelForNoRoom()
	case err != nil:
		s.troubles.set(w.name, fmt.Errorf("the subscription failed: %w; and the query instead of it: %w", why, err))
	default:
		s.troubles.set(w.name, fmt.Errorf("the subscription failed, and a query is used instead: %w", why))
	}
}

// cancelForNoRoom ends the session, because the upstream server answers on fewer connections than the subscriptions and their queries need. The
// caller holds mu.
func (x *session) cancelForNoRoom() {
	n := 0
	for _, w := range x.watches {
		if w.accepted {
			n++
		}
	}
	advice := "set everything: true (--everything), which needs only 2"
	if len(x.watches) == 1 {
		advice = "let it answer on 2, or leave out active: true (--active)"
	}
	x.cancel(fmt.Errorf("%w (%s accepted): %s", errNoRoom, binding.FormatCount(n, "subscription was", "subscriptions were"), advice))
}

// recordFailure handles a failed attempt at a subscription. server is the server's name, or "" if it is unknown.
func (x *session) recordFailure(w *watch, server string, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	w.asked = time.Now()
	if !x.source.tooFewConnections { // otherwise the operator was already warned
		x.source.troubles.set(w.name, err)
		x.source.config.Logger.Info("a subscription failed", "query", w.name, "error", err)
	}
	if w.accepted {
		if unanswered(err) && !w.complete {
			if w.failures++; w.failures >= maxFailures {
				x.cancelForNoRoom()
				return
			}
		}
		x.settleLocked(w)
		x.dropRefusedSubscription(w, server, err)
		return
	}
	if isFinalRefusal(err) {
		return
	}
	w.failures++
	switch {
	case w.failures < maxFailures*len(x.source.config.Servers):
	case x.accepted:
		w.giveUp(fmt.Errorf("%w: %w", errNotAccepted, err))
	default:
		x.settleLocked(w)
		x.cancel(fmt.Errorf("%w: %w", errNotSupported, err))
	}
}

// dropRefusedSubscription gives up a subscription that was accepted once, if the server has refused it for at least the poll interval. If the
// server is unreachable or restarts, the subscription is kept, and later continues where it was interrupted. The caller holds mu.
func (x *session) dropRefusedSubscription(w *watch, server string, err error) {
	_, unnamed := errors.AsType[*net.DNSError](err)
	switch {
	case allAttempts(err, unreachable):
		if unnamed || server == w.refusedBy { // if another server is unreachable, refusedBy still refuses
			w.refusedSince = time.Time{}
		}
	case w.refusedSince.IsZero():
		w.refusedSince, w.refusedBy = w.asked, server
	case time.Since(w.refusedSince) >= x.source.config.pollInterval():
		w.accepted = false
		w.giveUp(fmt.Errorf("%w: %w", errNotAccepted, err))
	}
}

// isFinalRefusal reports whether an upstream server has refused a subscription because of what it asks for. Other subscriptions may still be
// accepted. requestor.Watch stops when all servers have refused.
func isFinalRefusal(err error) bool {
	status, ok := errors.AsType[*requestor.StatusError](err)
	return ok && !status.Partial && status.Status != dhcpv6.StatusQueryTerminated && status.Status != dhcpv6.StatusUnspecFail
}

func (x *session) settle(w *watch) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.settleLocked(w)
}

// settleLocked marks the subscription w as complete or failed, so that the next subscription can begin. After the last subscription, it starts the timer
// for the next resync. The timer is long enough for each query to be answered once more, which the current resync needs in order to end.
func (x *session) settleLocked(w *watch) {
	select {
	case <-w.settled:
		return
	default:
		close(w.settled)
	}
	if x.settled++; x.settled == len(x.watches) {
		x.due = time.AfterFunc(retry.Jittered(max(x.source.config.Every, longestLag+DefaultEvery)), func() { x.cancel(errResyncDue) })
	}
}
