package upstream

import (
	"errors"
	"net"
	"slices"
	"time"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// maxReportDelay is the longest expected delay between the reports of one client's move on two connections. It also covers the difference between the
// clocks of a cluster's nodes.
const maxReportDelay = time.Second

// longestLag is the longest time for which the source waits for a subscription whose base times are behind. A longer lag means that the server sends no
// base times with its changes, or that its clock was set back. The arrival times of the messages are then used instead.
const longestLag = 10 * time.Minute

// longestWait limits how long a failing query delays the end of a binding. The query replaces a lost subscription, and is repeated every five
// minutes. When it has failed for this long, it is assumed to have no leases. The time starts again while the server is unreachable.
const longestWait = time.Hour

// moment is a time on both the server's clock and this machine's.
type moment struct {
	base int64     // on the server's clock, in seconds since 1970; 0: unknown
	at   time.Time // on this machine's clock
}

// now returns the current time on both clocks.
func (s *Source) now() moment {
	m := moment{at: time.Now()}
	if skew, measured := s.clock.skew(); measured {
		m.base = m.at.Add(skew).Unix()
	}
	return m
}

// progress is the time up to which a query has reported everything in this resync.
type progress struct {
	moment
	following bool // whether a subscription reports every change; moment is then the time of its newest message, otherwise when the query was sent
}

// passed reports whether the query has reported everything that the server had at the moment m. A subscription may lag behind the others,
// because its connection or its node is slow. Only its base times show that.
func (p progress) passed(m moment) bool {
	later := p.at.Sub(m.at)
	behind := p.following && m.base > 0 && p.base <= m.base && later < longestLag
	return later > maxReportDelay && !behind
}

// passed reports whether every query has reported everything that the server had at the moment m. If a client has moved to the relay or link of another
// query, that query has then reported the client. The caller holds mu.
func (t *changeWriter) passed(m moment) bool {
	return t.source.hasSingleQuery() || !slices.ContainsFunc(t.progress, func(p progress) bool { return !p.passed(m) })
}

// hasSingleQuery reports whether one query or subscription covers all bindings, so that no client can move to another.
func (s *Source) hasSingleQuery() bool { return s.config.Everything || len(s.queries) == 1 }

// recordEvent updates the progress of a query after an event of its subscription.
func (t *changeWriter) recordEvent(query int, e *requestor.Event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := &t.progress[query]
	switch e.Kind {
	case requestor.EventTerminated, requestor.EventDataMissing:
		*p = progress{}
	case requestor.EventCatchUpComplete:
		p.following, t.source.failing[query] = true, time.Time{}
	}
	if p.following {
		p.moment = moment{epoch2000 + int64(e.BaseTime), time.Now()}
		t.wakeFlush() // for the proof
	}
}

// answered records the result err of a query that was sent at the time asked. It then sends the ends that were waiting only for this query.
// The error is a *sinkError.
func (t *changeWriter) answered(query int, asked time.Time, err error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	failing := &t.source.failing[query]
	switch {
	case err == nil || allAttempts(err, hasStatus(dhcpv6.StatusNotConfigured)): // a link that the server does not have has no leases
		t.progress[query], *failing = progress{at: asked}, time.Time{}
	case allAttempts(err, unreachable) && !slices.ContainsFunc(t.progress, func(p progress) bool { return p.following }):
		*failing = time.Time{}
	case failing.IsZero():
		*failing = asked
	case asked.Sub(*failing) >= longestWait:
		t.progress[query] = progress{at: asked.Add(-longestWait)}
	}
	t.wakeFlush() // for the proof
	return t.sendDueEnds()
}

// waitingEnd is the delayed end of a binding, which a subscription has reported. The client may have moved to a relay or link that another query covers.
// So the end is sent only when every query has reported everything up to the time of the end, and no query has the binding.
type waitingEnd struct {
	message
	old      entry
	reported moment
}

// handleEnd handles a subscription's report that a binding has ended. The end is sent at once only if there is no other query. When a client
// moves from one relay to another, one subscription reports an end and the other a new binding, in any order.
func (t *changeWriter) handleEnd(m *message, n *reportedBinding) error {
	if !n.sameClient {
		return nil // the binding belongs to another client, or was never sent
	}
	n.old.holders &^= 1 << (m.query % 64)
	t.doubts = t.doubts || m.guessed && n.old.holders == 0
	switch {
	case m.guessed:
	case t.source.hasSingleQuery():
		return t.sendEnd(m, n.key, &n.old)
	default:
		t.delayEnd(m, n.key, n.old)
	}
	return t.put(n.key, n.old)
}

// sendEnd sends the end of a binding that the server has reported in m. The end has the time of the client's last transaction: the release, or
// the last one before the client moved. So if the client has moved to the server of another source, that source's report is newer. Nothing is
// sent if the binding has expired by the server's clock, which may have been set forward. The cluster then ends it by its own clock.
func (t *changeWriter) sendEnd(m *message, p bindingKey, old *entry) error {
	delete(t.source.known.entries, p)
	delete(t.unplaced, p)
	if old.ends() <= m.now+m.jitter {
		return nil
	}
	return t.send(t.change.end(t, m, p, old, m.now-int64(m.LastTransaction)))
}

// delayEnd stores an end until all queries have caught up. Of several ends of one binding it keeps the newest, in whatever order they arrive.
func (t *changeWriter) delayEnd(m *message, p bindingKey, old entry) {
	if w, ok := t.source.waiting[p]; ok && w.client == m.client && w.now > m.now {
		return
	}
	w := waitingEnd{*m, old, moment{at: time.Now()}}
	if m.HasBaseTime {
		w.reported.base = m.now
	}
	w.Client = &requestor.Client{DUID: slices.Clone(m.DUID), LastTransaction: m.LastTransaction}
	t.source.waiting[p] = w
	t.wakeFlush()
}

// cancelOlderEnd is called when the message m reports the binding p as active. It removes the delayed end of p if m is newer than that end. A message from
// a lagging subscription may be older.
func (t *changeWriter) cancelOlderEnd(m *message, p bindingKey) {
	if w, ok := t.source.waiting[p]; ok && w.client == m.client && (m.live && m.now >= w.now || m.asked.After(w.reported.at)) {
		delete(t.source.waiting, p)
	}
}

// sendDueEnds sends the ends that no longer wait for any query. The caller holds mu.
func (t *changeWriter) sendDueEnds() error {
	hold := uint64(0) // one bit for each query that is assumed to still have the bindings of its subscription
	for query, p := range t.progress {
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
		over := int64(ago/time.Second) > w.old.ends()-w.now // the lifetime is over, so the cluster has already ended the binding
		if !another && !over && (!t.passed(w.reported) || t.unread.mayBe(w.DUID, ago)) {
			continue
		}
		delete(t.source.waiting, p)
		if another || known && e.resync == t.resync && e.holders&hold != 0 {
			continue
		}
		if err := t.sendEnd(&w.message, p, &w.old); err != nil {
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
