package upstream

import (
	"time"

	"github.com/leasehold/leasehold/protocol/requestor"
)

// A resync needs new subscriptions. Each one continues where its predecessor has ended, so that the server also reports the leases that ended
// in between. Otherwise the resync would only lack these leases. That would not prove that they have ended, because the server may have lost
// them.

// recordResumePoint stores the base time from which a later subscription can continue after the event e without missing a change. It also starts or stops
// the timer for the catch-up phase. The caller holds mu.
func (x *session) recordResumePoint(w *watch, e *requestor.Event) {
	w.resume, w.resumable = e.Resume, e.HasResume
	switch {
	case e.Recovered || e.Kind == requestor.EventDataMissing:
		w.stopCatchUpTimer()
	case w.catchUp == nil && !w.complete && w.query.StartTime != nil && e.Kind == requestor.EventSubscribed:
		// A server that never reports the end of its catch-up phase would keep the resync open for ever. The next subscription begins without a start
		// time, because this one is not complete.
		w.catchUp = time.AfterFunc(longestLag+x.source.firstAnswerTimeout(), func() { x.cancel(errResyncDue) })
	}
}

// stopCatchUpTimer stops the timer w.catchUp. It is called when the catch-up phase or the subscription has ended. The caller holds the session's mu.
func (w *watch) stopCatchUpTimer() {
	if w.catchUp != nil {
		w.catchUp.Stop()
		w.catchUp = nil
	}
}

// resumeTimes returns the start times for the subscriptions of the next resync.
func (x *session) resumeTimes() []*uint32 {
	out := make([]*uint32, len(x.watches))
	for i, w := range x.watches {
		if w.accepted && w.complete && w.resumable {
			out[i] = new(w.resume) // not a pointer into w, which has a table of all leases
		}
	}
	return out
}

// watches returns the subscriptions for a new session, with the start times from the previous session.
func (s *Source) watches(t *changeWriter) []*watch {
	out := s.newWatches(t)
	for i, start := range s.resume {
		out[i].query.StartTime = start
	}
	s.resume = nil // if the server refuses the start times, the next session begins without them
	return out
}

// newWatches returns the subscriptions for a new session, without start times.
func (s *Source) newWatches(t *changeWriter) []*watch {
	if s.config.Everything {
		q := requestor.ActiveQuery{Full: true, Strict: true, Table: requestor.NewReplica(s.config.MaxBindings)}
		q.RelayData, q.Options = true, s.config.Options
		q.Found = func(by int, c *requestor.Client) error {
			if by == 0 { // none of the queries has found this client, so its link stays unknown
				return nil
			}
			return t.found(by-1, c)
		}
		for i := range s.queries {
			q.Recover = append(q.Recover, s.queries[i].Query)
		}
		return []*watch{{name: "everything", query: q, settled: make(chan struct{})}}
	}
	var out []*watch
	for i := range s.queries {
		q := requestor.ActiveQuery{Query: s.queries[i].Query, Full: true, Strict: true, Table: requestor.NewReplica(s.config.MaxBindings)}
		out = append(out, &watch{name: s.queries[i].name, query: q, settled: make(chan struct{})})
	}
	return out
}
