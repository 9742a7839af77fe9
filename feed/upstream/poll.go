package upstream

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/retry"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// errIncomplete means that the server has not answered all queries completely.
var errIncomplete = errors.New("the answer to a query is incomplete")

const noneReached = "no server can be reached"

// maxAttempts limits retries when the server has no room for queries. After this many rejections in a row, each further query is sent only once.
const maxAttempts = 3

// poll makes one resync with bulk queries, one at a time, and on one connection as long as the server keeps it open. Missing leases are removed
// only if each query was answered completely; otherwise the error gives the reason. After a bad answer the other queries are still sent, unless
// no server is reachable.
func (s *Source) poll(ctx context.Context, sink feed.Sink) error {
	return s.withWriter(ctx, sink, func(t *changeWriter) error {
		if err := s.askAll(ctx, t, s.queries); err != nil {
			return err
		}
		// A client may have moved to the relay of an earlier query after that query was answered. So ask again before a missing binding ends.
		// Also ask again in the first resync of this process: the cluster may know bindings that this process does not.
		if !s.hasResynced || t.lacks() {
			if err := s.askAll(ctx, t, s.queries[:len(s.queries)-1]); err != nil {
				return err
			}
		}
		return t.end()
	})
}

// withWriter begins a resync if an upstream server is reachable, calls send, and then closes the writer.
func (s *Source) withWriter(ctx context.Context, sink feed.Sink, send func(*changeWriter) error) (err error) {
	defer s.closeIdle()
	if err := s.reach(ctx); err != nil {
		clear(s.failing) // time in which no upstream server can be reached does not count
		return err
	}
	t, err := s.begin(ctx, sink)
	if err != nil {
		return &sinkError{err}
	}
	defer func() {
		if closed := t.close(); closed != nil && asSinkError(err) == nil {
			err = &sinkError{closed}
		}
	}()
	return send(t)
}

// askAll sends the queries one after the other, as long as an upstream server is reachable. queries must be a prefix of s.queries.
func (s *Source) askAll(ctx context.Context, t *changeWriter, queries []query) error {
	var refused, broken error
	away := 0
	for i := range queries {
		err := s.askWithRetries(ctx, t, i, &away)
		if asSinkError(err) != nil || ctx.Err() != nil {
			return err
		}
		s.troubles.set(s.queries[i].name, err)
		s.away[i] = turnedAway(err)
		switch {
		case err == nil:
		case errors.Is(err, errFull):
			return err
		case isRefusal(err):
			refused = err
		default:
			broken = fmt.Errorf("%w: %w", errIncomplete, err)
			s.first++ // ask another server first from now on
			if err := s.reach(ctx); err != nil {
				return err
			}
		}
	}
	if broken != nil {
		return broken
	}
	return refused
}

// askWithRetries sends one query, and retries after a pause while the server has no room for the query. The server may limit its connections, or the
// queries that find nothing, so a later attempt may succeed. away counts the server's consecutive rejections.
func (s *Source) askWithRetries(ctx context.Context, t *changeWriter, query int, away *int) error {
	for {
		within := time.Duration(0)
		if s.tooFewConnections && *away == 0 { // the server may still count the connections of the subscriptions
			within = s.firstAnswerTimeout()
		}
		err := s.ask(ctx, t, query, within)
		if !turnedAway(err) {
			*away = 0
			return err
		}
		*away++
		again := *away < maxAttempts
		if again {
			s.troubles.set(s.queries[query].name, fmt.Errorf("%w; asking again more slowly", err))
		}
		if err := retry.PauseFor(ctx, retry.Jittered(s.pause(min(*away, maxAttempts), false))); err != nil {
			return err
		}
		if !again {
			return err
		}
	}
}

// turnedAway reports whether an upstream server was reached, but had no room for the query.
func turnedAway(err error) bool {
	status, ok := errors.AsType[*requestor.StatusError](err)
	isTerminated := ok && !status.Partial && status.Status == dhcpv6.StatusQueryTerminated
	return unanswered(err) || isTerminated && !errors.Is(err, requestor.ErrUnwatched)
}

// unanswered reports whether an upstream server accepted a connection and sent nothing on it.
func unanswered(err error) bool {
	return errors.Is(err, requestor.ErrTurnedAway) || errors.Is(err, requestor.ErrUnanswered)
}

// ask sends one query to the upstream server, and passes the answer to t. The argument within is the timeout for the first message. If it is 0, the first
// message has the same timeout as the others.
func (s *Source) ask(ctx context.Context, t *changeWriter, query int, within time.Duration) error {
	q, asked, sampled, run := &s.queries[query], time.Now(), false, s.runs.Add(1)
	heard := func() { s.slowest.Store(max(s.slowest.Load(), int64(time.Since(asked)))) }
	config := s.requestor(nil)
	config.FirstAnswer = within
	err := requestor.QueryAny(ctx, s.servers(), config, q.Query, func(c *requestor.Client) error {
		if !sampled {
			heard()
		}
		if c.HasBaseTime && !sampled { // the later messages have the same base time
			s.clock.sampleAnswer(c.BaseTime, asked, time.Now())
		}
		sampled = true
		return t.handleClient(c, answerSource{query: query, link: q.link, asked: asked, run: run})
	})
	if asSinkError(err) != nil || ctx.Err() != nil {
		return err
	}
	if err != nil {
		s.config.Logger.Warn("the answer to a query is incomplete; removing nothing", "query", q.name, "error", err)
	} else if !sampled { // there are no leases
		heard()
	}
	if errSink := t.answered(query, asked, err); errSink != nil {
		return errSink
	}
	return err
}

// reach finds a reachable upstream server, and makes it the first to be asked. If no server is reachable, it returns an error, and no resync begins.
func (s *Source) reach(ctx context.Context) error {
	var errs []error
	for i, server := range s.servers() {
		err := s.conns.Reach(ctx, server, s.requestor(nil))
		if err == nil {
			s.first = (s.first + i) % len(s.config.Servers)
			s.troubles.set(reaching, nil)
			return nil
		}
		errs = append(errs, err)
	}
	causes := errors.Join(errs...)
	err := fmt.Errorf("%s: %w", noneReached, causes)
	if ctx.Err() == nil && s.troubles.set(reaching, err) {
		s.config.Logger.Warn(noneReached, "error", oneLine(causes))
	}
	return err
}
