package upstream

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/leasehold/leasehold/feed"
	"github.com/leasehold/leasehold/feed/internal/loglimit"
	"github.com/leasehold/leasehold/feed/internal/look"
	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/feed/internal/retry"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// The first and the longest pause after a failure, unless Config.Requestor sets others.
const (
	minPause = time.Second
	maxPause = time.Minute
)

// errSelf means that the upstream server is the same cluster that receives the leases.
var errSelf = errors.New("this is the cluster that is fed: it has the same server DUID")

// Source copies the leases of an upstream server by leasequery. It is a feed.Reporter and a feed.Looker.
type Source struct {
	config            Config
	queries           []query
	away              []bool       // for each query, whether the server had no room for it even while no subscription was open
	tooFewConnections bool         // the server had no room for the subscriptions when they were tried last
	doubtful          int          // number of consecutive resyncs after which it was unclear whether a binding had ended
	slowest           atomic.Int64 // the server's longest delay before the first message of an answer, in nanoseconds
	known             *table
	resync            uint32                    // number of the latest resync
	runs              atomic.Uint32             // counts the subscription connections and bulk answers, to give each a number (see table.released)
	waiting           map[bindingKey]waitingEnd // the delayed ends of bindings; they are kept from one resync to the next
	resume            []*uint32                 // for each subscription, the base time at which it continues in the next session; nil means no catch-up
	failing           []time.Time               // for each query, when its current series of failures began; zero if the query is not failing
	hasResynced       bool                      // whether a resync was completed; the table known then has every binding that the cluster has
	first             int                       // number of the server that is asked first
	clock             clock
	refused           atomic.Uint64
	logLimit          *rate.Limiter // limits the log lines about refused data
	own               atomic.Pointer[[]byte]
	troubles          troubles
	proven            atomic.Pointer[time.Time] // the time up to which all of the server's leases were sent, for Look; nil if there is no such time yet
	leftOut           look.LeftOut              // the bindings whose times cannot be used
	conns             requestor.Connections     // connections to the server; they are closed unless another query follows soon
}

var (
	_ feed.Reporter = (*Source)(nil)
	_ feed.Looker   = (*Source)(nil)
)

// New returns a source that queries another server by leasequery. It starts nothing. The error wraps ErrConfig.
func New(config Config) (*Source, error) {
	config, queries, err := config.complete()
	if err != nil {
		return nil, err
	}
	return &Source{config: config, queries: queries, away: make([]bool, len(queries)), known: newTable(config.MaxBindings),
		waiting: map[bindingKey]waitingEnd{}, failing: make([]time.Time, len(queries)), logLimit: loglimit.New()}, nil
}

// Condition returns the source's current problems, the number of refused records and the server's clock skew. It is safe for concurrent use.
func (s *Source) Condition() feed.Condition {
	c := feed.Condition{Refused: s.refused.Load()}
	unsent := problem.Problem{Code: problem.Notice}.WithError(problem.Unsent(s.leftOut.Prefixes(time.Now()), errTime))
	c.Trouble, c.Notice, c.NoRelayData, c.Away = s.troubles.shown().Add(unsent).Summary(false)
	c.Skew, c.Measured = s.clock.skew()
	return c
}

// Run sends the upstream server's leases in repeated resyncs, until ctx ends. With subscriptions, it also sends the changes between resyncs. If
// the server is unreachable or refuses a query, Run retries and returns no error; Condition reports the problem.
func (s *Source) Run(ctx context.Context, sink feed.Sink) error {
	for failures := 0; ; {
		s.fetchOwnDUID(ctx)
		began := time.Now()
		err := s.round(ctx, sink)
		if f := asSinkError(err); f != nil {
			return f
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		var wait time.Duration
		switch {
		case err == nil && s.config.Active: // the session has already waited, so new subscriptions begin at once
			failures = 0
		case err == nil: // counted from began: if the cluster was unreachable for long, the answers are old, and the next resync is due
			failures, wait = 0, s.config.pollInterval()-time.Since(began)
		case isRefusal(err): // the server works, but refuses: ask again at the normal interval
			failures, wait = 0, s.config.pollInterval()
		default:
			failures++
			wait = s.pause(failures, errors.Is(err, errNotSupported) || errors.Is(err, errNoRoom) || errors.Is(err, errIncomplete))
		}
		if err := retry.PauseFor(ctx, retry.Jittered(wait)); err != nil {
			return err
		}
	}
}

// round makes one resync. With subscriptions it continues until the next resync is due. If round returns an error that is not fatal, it has already stored
// the error for Condition.
func (s *Source) round(ctx context.Context, sink feed.Sink) error {
	if s.config.Active {
		err := s.subscribe(ctx, sink)
		if err == nil || ctx.Err() != nil || asSinkError(err) != nil {
			return err
		}
		s.troubles.set(subscribing, fmt.Errorf("subscriptions failed, and queries are used instead: %w", err))
		if full := errors.Is(err, errNoRoom); full != s.tooFewConnections {
			if s.tooFewConnections = full; full {
				s.config.Logger.Warn("subscriptions failed; using queries instead", "error", err)
			}
		}
		if polled := s.poll(ctx, sink); polled != nil {
			return polled
		}
		return err
	}
	return s.poll(ctx, sink)
}

// isRefusal reports whether an upstream server was reached and refused the query.
func isRefusal(err error) bool {
	var all *requestor.AttemptsError
	return errors.As(err, &all) && all.Refused()
}

// pause returns the backoff after a number of failures in a row. polled means that the bulk queries were sent despite the failure.
func (s *Source) pause(failures int, polled bool) time.Duration {
	first, longest := s.config.Requestor.MinBackoff, s.config.Requestor.MaxBackoff
	if first <= 0 {
		first = minPause
	}
	if longest <= 0 {
		longest = maxPause
	}
	if polled {
		longest = max(longest, min(s.config.pollInterval(), DefaultEvery))
	}
	return min(first<<min(failures-1, 20), max(longest, first))
}

// requestor returns the configuration for queries to the upstream servers.
func (s *Source) requestor(report func(requestor.Attempt)) requestor.Config {
	c := s.config.Requestor
	c.Stream, c.Tolerant, c.Report, c.Server, c.Keep = true, true, report, s.check, &s.conns
	c.Discarded = func(server string, why error) {
		s.config.Logger.Debug("discarded a message from the server", "server", server, "error", why)
	}
	return c
}

// closeIdle closes the idle connections: a server may allow only a few, and other requestors need them.
func (s *Source) closeIdle() {
	// The connections are idle, so an error loses nothing.
	_ = s.conns.Close()
}

// servers returns the upstream servers, beginning with the one that is to be asked first.
func (s *Source) servers() []string {
	n := s.first % len(s.config.Servers)
	return append(append([]string(nil), s.config.Servers[n:]...), s.config.Servers[:n]...)
}

// fetchOwnDUID gets the DUID of the cluster that is fed. After a failure the previous DUID stays. An upstream server with this DUID is refused.
func (s *Source) fetchOwnDUID(ctx context.Context) {
	if s.config.Own == nil {
		return
	}
	own, err := s.config.Own(ctx)
	if err != nil {
		if ctx.Err() == nil {
			s.config.Logger.Warn("cannot get the server DUID of the cluster; this agent cannot notice if it feeds the cluster from itself", "error", err)
		}
		return
	}
	s.own.Store(&own)
}

// check returns an error if duid, the upstream server's DUID, is the DUID of the cluster that receives the leases. The cluster would then feed itself.
func (s *Source) check(duid []byte) error {
	if own := s.own.Load(); own != nil && len(*own) > 0 && string(*own) == string(duid) {
		return fmt.Errorf("server %s: %w", hex.EncodeToString(duid), errSelf)
	}
	return nil
}

// refuse counts and logs unusable data of a client: the binding p, or all its bindings if p is not valid.
func (s *Source) refuse(c *requestor.Client, p netip.Prefix, err error) {
	n := s.refused.Add(1)
	if !s.logLimit.Allow() {
		return
	}
	attrs := []any{"client", binding.FormatDUID(c.DUID), "error", err, "refused", n}
	if p.IsValid() {
		attrs = append(attrs, "binding", p.String())
	}
	s.config.Logger.Warn("cannot use all that the server sent about a client; skipping the rest", attrs...)
}
