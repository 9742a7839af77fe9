package requestor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

const (
	// activeIdle is ACTIVE_LQ_IDLE_TIMEOUT (RFC 7653 6.4): retries should not be more frequent in the long run (8.1).
	activeIdle = 60 * time.Second
	// steady defines a stable subscription: one that has lasted steady times Config.MinBackoff. When a stable subscription ends, other servers
	// are asked at once.
	steady = 10
)

// Watch subscribes to the changes that q selects (RFC 7653 8), at one of the servers. It calls the handler for every event, until ctx ends.
// If the subscription ends for any reason, or no message arrives for Config.Silence, Watch subscribes at the next server. It resumes from
// the newest base time that it has reported. So no change is skipped, but the changes in that second are reported again. All servers must
// belong to one cluster, so that they share one clock. Watch tries the next server at once, and pauses after it has tried all servers
// (RFC 8415 15).
//
// After EventDataMissing, Watch fetches the missing bindings with a bulk query on a second connection to the same server. Meanwhile it
// keeps reporting changes. If a known binding appears neither in the bulk answer nor in a change, Watch reports the binding as ended.
// Finally it reports EventCatchUpComplete. Watch knows only the bindings that the current call has reported, and those in q.Table. A caller
// may keep its own table over several calls of Watch. At this EventCatchUpComplete, such a caller must remove every binding that the
// current call has not reported.
//
// Watch returns an *AttemptsError if every server refuses the subscription or refuses TLS (RFC 7653 8.6.1). Any other error comes from the
// handler, or wraps the context's error, ErrQuery, ErrTableFull or ErrDataMissing. The handler is called for one event at a time, but not
// always from the same goroutine. While the handler runs, the server has to wait.
func Watch(ctx context.Context, servers []string, config Config, q ActiveQuery, handler func(*Event) error) error {
	config.MaxBackoff = orDefault(config.MaxBackoff, activeIdle)
	config = config.withDefaults()
	if err := q.check(config.ClientID); err != nil {
		return err
	}
	all, err := newServers(servers, config)
	if err != nil {
		return err
	}
	w := &watcher{config: config, query: q, handler: handler, servers: all, table: q.Table, missing: q.Full, full: q.Full}
	if w.table == nil {
		w.table = NewReplica(0)
	}
	if q.StartTime != nil {
		w.from, w.resume = baseTime{*q.StartTime, true}, baseTime{*q.StartTime, true}
	}
	err = w.run(ctx)
	if sink, ok := errors.AsType[*sinkError](err); ok {
		return sink.err
	}
	return err
}

// watcher is one call of Watch.
type watcher struct {
	config  Config
	query   ActiveQuery
	handler func(*Event) error
	servers []*server
	table   *Replica
	failed  []Attempt // the last failed attempt at each server since a subscription was last accepted

	mu      sync.Mutex // one event at a time
	from    baseTime   // START_TIME of the next subscription
	heard   time.Time  // when a server sent from; zero if the caller gave it
	resume  baseTime   // Event.Resume
	missing bool       // whether data is missing and not recovered yet
	full    bool       // whether ActiveQuery.Full is set and no server has been asked yet
	gap     uint32     // how many times data was missing
	since   uint32     // base time since which the subscription has reported everything
}

// run asks the servers for a subscription, round by round.
func (w *watcher) run(ctx context.Context) error {
	pauses := w.pauses()
	var lost *target
	for {
		again, err := w.round(ctx, lost)
		if err != nil {
			return err
		}
		if again != nil {
			lost, pauses = again, w.pauses()
			continue
		}
		lost = nil
		if !slices.ContainsFunc(w.servers, (*server).askable) {
			return &AttemptsError{Attempts: w.failed}
		}
		wait, _ := pauses.next()
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return fmt.Errorf("watch: %w", ctx.Err())
		}
	}
}

func (w *watcher) pauses() *backoff {
	return &backoff{irt: w.config.MinBackoff, mrt: w.config.MaxBackoff}
}

// round asks each server once for a subscription, except the server lost. It returns early when a stable subscription ends: again is then
// its server, and the next round begins at once with the following server.
func (w *watcher) round(ctx context.Context, lost *target) (again *target, err error) {
	for _, s := range slices.Clone(w.servers) {
		if !s.askable() {
			continue
		}
		if err := s.lookUp(ctx, w.config); err != nil {
			w.fail(ctx, s.given, err)
		} else if len(s.targets) > 0 {
			w.forget(s.given)
		}
		for _, t := range s.targets {
			if lost != nil && t.address == lost.address || !t.askable() {
				continue
			}
			steady, err := w.try(ctx, t)
			if err != nil {
				return nil, err
			}
			if steady {
				w.turn(s)
				return t, nil
			}
		}
	}
	if ctx.Err() != nil {
		return nil, fmt.Errorf("watch: %w", ctx.Err())
	}
	return nil, nil
}

// turn makes s the last of the servers to be asked.
func (w *watcher) turn(s *server) {
	n := slices.Index(w.servers, s) + 1
	w.servers = append(slices.Clone(w.servers[n:]), w.servers[:n]...)
}

// try subscribes at one address, and returns when the subscription ends. lasting reports whether it was stable (see steady). An error ends
// Watch.
func (w *watcher) try(ctx context.Context, t *target) (lasting bool, err error) {
	s := &subscription{watcher: w, target: t}
	why := s.run(ctx)
	if ctx.Err() != nil {
		return false, fmt.Errorf("watch: %w", ctx.Err())
	}
	if _, ours := errors.AsType[*sinkError](why); ours {
		return false, why
	}
	if s.replied {
		if err := w.tell(&Event{Kind: EventTerminated, Server: t.name, HasBaseTime: w.resume.known, BaseTime: w.resume.seconds, Err: why}); err != nil {
			return false, err
		}
	}
	t.refused = !s.replied && refusal(why)
	w.fail(ctx, t.name, why)
	return !s.caughtUpSince.IsZero() && time.Since(s.caughtUpSince) >= steady*w.config.MinBackoff, nil
}

// fail records and reports how an attempt to subscribe ended.
func (w *watcher) fail(ctx context.Context, server string, err error) {
	if ctx.Err() != nil {
		return
	}
	w.forget(server)
	a := Attempt{Server: server, Err: err}
	w.failed = append(w.failed, a)
	w.config.Report(a)
}

// forget removes the record of how the last attempt to subscribe at a server ended.
func (w *watcher) forget(server string) {
	w.failed = slices.DeleteFunc(w.failed, func(a Attempt) bool { return a.Server == server })
}

// accepted is called when a server has accepted the subscription. Servers that refused it earlier may then be asked again.
func (w *watcher) accepted() {
	w.failed = nil
	for _, s := range w.servers {
		for _, t := range s.targets {
			t.refused = false
		}
	}
}

// tell passes an event to the handler. The caller holds mu, or no other goroutine is running.
func (w *watcher) tell(e *Event) error {
	if w.query.NoTable && e.Kind == EventDataMissing {
		return &sinkError{ErrDataMissing}
	}
	if !e.Recovered && !w.query.NoTable { // changes from a recovery are already in the table
		if err := w.table.Apply(e); err != nil {
			return &sinkError{err}
		}
	}
	e.HasResume, e.Resume = w.resume.known, w.resume.seconds
	if err := w.handler(e); err != nil {
		return &sinkError{err}
	}
	return nil
}

// advance records that everything up to a base time has been reported to the subscriber's handler.
func (w *watcher) advance(base uint32) {
	w.from, w.heard = baseTime{base, true}, time.Now()
	if !w.missing {
		w.resume = w.from
	}
}

// ahead reports whether w.from is ahead of the clock of the server that has just sent base. That server would omit the changes that it
// records until its clock reaches w.from.
func (w *watcher) ahead(base uint32) bool {
	from := w.from.seconds
	if !w.heard.IsZero() {
		from += uint32(time.Since(w.heard) / time.Second)
	}
	return w.from.known && int32(from-base) > clockSlack
}

// miss begins to recover the changes that the server could not send, from base on.
func (w *watcher) miss(base uint32) {
	w.missing, w.since = true, base
	w.gap++
	w.table.openGap()
}
