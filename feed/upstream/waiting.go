package upstream

import (
	"errors"
	"net"
	"slices"
	"time"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// settling is how much later one connection may bring the news of a client's move than another, and how far the clocks of a cluster may differ.
const settling = time.Second

// longestLag is how long a subscription may seem to be behind the others. After that its server tells no base times with its changes, or its
// clock was set back: then it counts when messages come.
const longestLag = 10 * time.Minute

// longestWait is how long an end waits for a query that fails each time. A lost subscription is replaced by a query
// after five minutes, and the query is repeated every five minutes: so one that has no answer for an hour shows no leases. Time in which the
// server cannot be reached does not count.
const longestWait = time.Hour

// moment is a time on both clocks.
type moment struct {
	base int64     // on the upstream server's, in seconds since 1970; 0: it has not told it
	at   time.Time // on this machine's
}

// now is this moment, with the time that the upstream server's clock shows.
func (s *Source) now() moment {
	m := moment{at: time.Now()}
	if skew, measured := s.clock.skew(); measured {
		m.base = m.at.Add(skew).Unix()
	}
	return m
}

// progress is until when a query has told everything in this statement.
type progress struct {
	moment
	following bool // by a subscription that tells of every change: the newest message; else when it was asked
}

// passed reports whether a query has told everything that the upstream server had at a moment. A subscription may be behind the others,
// because its connection or its node is slow: only its base times show that.
func (p progress) passed(m moment) bool {
	later := p.at.Sub(m.at)
	behind := p.following && m.base > 0 && p.base <= m.base && later < longestLag
	return later > settling && !behind
}

// passed reports whether every query has told everything that the upstream server had at a moment, so that a client cannot have moved to
// another query unseen. The caller holds mu.
func (t *changeWriter) passed(m moment) bool {
	return t.source.alone() || !slices.ContainsFunc(t.told, func(p progress) bool { return !p.passed(m) })
}

// alone reports whether a single subscription tells of everything, so that no client of the upstream server can move to another.
func (s *Source) alone() bool { return s.config.Everything || len(s.queries) == 1 }

// heard notes until when the subscription to a query has told everything, now that it has told of an event.
func (t *changeWriter) heard(query int, e *requestor.Event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := &t.told[query]
	switch e.Kind {
	case requestor.EventTerminated, requestor.EventDataMissing:
		*p = progress{}
	case requestor.EventCatchUpComplete:
		p.following, t.source.failing[query] = true, time.Time{}
	}
	if p.following {
		p.moment = moment{epoch2000 + int64(e.BaseTime), time.Now()}
		t.touch() // for the proof
	}
}

// answered notes how the upstream server has answered a query that was asked at a time, and states the ends that have waited only for that. The
// error is a *sinkError.
func (t *changeWriter) answered(query int, asked time.Time, err error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	failing := &t.source.failing[query]
	switch {
	case err == nil || everywhere(err, answers(dhcpv6.StatusNotConfigured)): // what the server does not have has no lease
		t.told[query], *failing = progress{moment: moment{at: asked}}, time.Time{}
	case everywhere(err, unreachable) && !slices.ContainsFunc(t.told, func(p progress) bool { return p.following }):
		*failing = time.Time{}
	case failing.IsZero():
		*failing = asked
	case asked.Sub(*failing) >= longestWait:
		t.told[query] = progress{moment: moment{at: asked.Add(-longestWait)}}
	}
	t.touch() // for the proof
	return t.settle()
}

// waitingEnd is an end that a subscription has reported. The client may have moved to what another query is about. So the end is stated only
// when every query has told all that there was at that time, and none has the lease.
type waitingEnd struct {
	message
	old      entry
	reported moment
}

// ended notes that a subscription at the upstream server no longer has a binding. The binding ends at once only if there is no other query: when
// a client moves from one relay to another, one subscription tells of an end and the other of a new binding, in whatever order.
func (t *changeWriter) ended(m *message, n *reportedBinding) error {
	if !n.mine {
		return nil // somebody else's, or never stated
	}
	n.old.holders &^= 1 << (m.query % 64)
	t.doubts = t.doubts || m.guessed && n.old.holders == 0
	switch {
	case m.guessed:
	case t.source.alone():
		return t.stateEnd(m, n.place, &n.old)
	default:
		t.wait(m, n.place, n.old)
	}
	return t.put(n.place, n.old)
}

// stateEnd states the end of a binding that the upstream server reported in a message. It has the time of the client's last transaction: of the
// release, or of the last one before the client moved. To where it moved another source may follow, whose report of the lease is then newer. If it
// has expired by the server's clock, which may have been set forward, nothing is stated: the cluster ends it by its own.
func (t *changeWriter) stateEnd(m *message, p place, old *entry) error {
	delete(t.source.known.entries, p)
	delete(t.unplaced, p)
	if old.ends() <= m.now+m.jitter {
		return nil
	}
	return t.state(t.change.end(t, m, p, old, m.now-int64(m.LastTransaction)))
}

// wait lets the end of a lease of the upstream server wait for all queries. Of several it is the latest, whichever comes first.
func (t *changeWriter) wait(m *message, p place, old entry) {
	if w, ok := t.source.waiting[p]; ok && w.client == m.client && w.now > m.now {
		return
	}
	w := waitingEnd{*m, old, moment{at: time.Now()}}
	if m.HasBaseTime {
		w.reported.base = m.now
	}
	w.Client = &requestor.Client{DUID: slices.Clone(m.DUID), LastTransaction: m.LastTransaction}
	t.source.waiting[p] = w
	t.touch()
}

// goesOn forgets a reported end if the message, which has the lease, is newer. One of a subscription that is behind may be older.
func (t *changeWriter) goesOn(m *message, p place) {
	if w, ok := t.source.waiting[p]; ok && w.client == m.client && (m.live && m.now >= w.now || m.asked.After(w.reported.at)) {
		delete(t.source.waiting, p)
	}
}

// settle states the ends that need not wait for any query of the upstream server any more. The caller holds mu.
func (t *changeWriter) settle() error {
	hold := uint64(0) // queries that still have what their subscriptions held, as far as is known
	for query, p := range t.told {
		if p.following || !t.source.failing[query].IsZero() {
			hold |= 1 << (query % 64)
		}
	}
	for p, w := range t.source.waiting {
		e, known := t.source.known.entries[p]
		another := known && e.client != w.client
		if known && !another {
			w.old = e // it may have been renewed since
		}
		ago := time.Since(w.reported.at)
		over := int64(ago/time.Second) > w.old.ends()-w.now // its lifetime is, and the cluster has ended it
		if !another && !over && (!t.passed(w.reported) || t.unread.mayBe(w.DUID, ago)) {
			continue
		}
		delete(t.source.waiting, p)
		if another || known && e.statement == t.statement && e.holders&hold != 0 {
			continue
		}
		if err := t.stateEnd(&w.message, p, &w.old); err != nil {
			return err
		}
	}
	return nil
}

// unreachable reports whether the upstream server could not be connected to.
func unreachable(err error) bool {
	failed, network := errors.AsType[*net.OpError](err)
	_, unnamed := errors.AsType[*net.DNSError](err)
	return unnamed || network && failed.Op == "dial"
}
