package ingest

import (
	"sync/atomic"
	"time"

	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// A Look request asks a feeder to check its server, and to prove that the cluster has all leases. Some feeders do not answer these requests. The leader
// assumes that such a feeder is up to date if it has a session, has completed a resync, and keeps up with its server.
const (
	reportLasts = 3 * time.Second // an IPv4 agent reports every second; without that it may be frozen, or cut off
	maxLag      = 2 * time.Second // an agent keeps up if its oldest unacknowledged change has waited at most this long
	firstLag    = maxLag / 20     // the limit for a session's first report: the agent may hold changes from the time without a leader
)

// assurance holds the facts that decide whether a session is up to date.
type assurance struct {
	resumed  atomic.Bool  // whether the feeder may have completed a resync, in this session or an earlier one of its epoch
	reported atomic.Bool  // whether a report has come
	until    atomic.Int64 // Unix nanoseconds: until when the newest report proves that the feeder keeps up
	away     atomic.Bool  // whether the newest report says that the feeder cannot read its server
	caughtUp atomic.Bool  // whether the feeder has sent everything since it last failed to keep up
}

// heard notes a report of the session's feeder.
func (l *localSession) heard(r *ingestv1.Report, at time.Time) {
	a, limit := &l.assurance, maxLag
	if !a.reported.Swap(true) {
		limit = firstLag
	}
	a.away.Store(away(r))
	keepsUp := !away(r) && r.GetLagMs() <= uint64(limit.Milliseconds())
	if l.ipv4.Load() && r.ResyncAgeMs != nil && l.progress.ranOn && !a.resumed.Load() && l.hasBegun() {
		a.resumed.Store(true)
	}
	if keepsUp {
		a.until.Store(at.Add(reportLasts).UnixNano())
	} else {
		a.until.Store(0)
		a.caughtUp.Store(false)
	}
}

// hasBegun reports whether the session's epoch has begun a resync. The resync in an agent's report may belong to an earlier epoch.
func (l *localSession) hasBegun() bool {
	v := l.service.sessions.View()
	defer v.Release()
	return v.HasBegun(l.session.Source, l.session.Epoch)
}

// stated records that a resync of the session has ended.
func (l *localSession) stated() {
	l.assurance.resumed.Store(true)
	l.assurance.caughtUp.Store(true)
}

// upToDate reports whether the cluster has all leases of the session's server. Later resyncs of a feeder that keeps up do not matter, because
// its changes still arrive meanwhile.
func (l *localSession) upToDate(now time.Time) bool {
	a, agent := &l.assurance, ingestv1.OfAgent(l.session.Epoch)
	switch until := a.until.Load(); {
	case agent && now.UnixNano() >= until, !agent && a.reported.Load() && until == 0: // other programs need not report, or not often
		a.caughtUp.Store(false)
	case !a.caughtUp.Load() && a.resumed.Load() && (agent || l.progress.current(now)) && !l.service.stating(l.session):
		a.caughtUp.Store(true)
	}
	return a.caughtUp.Load()
}

// seemsComplete estimates whether the cluster has all leases of the server of a feeder that answers no Look.
func (l *localSession) seemsComplete(now time.Time) bool {
	if l.ipv4.Load() {
		return l.upToDate(now)
	}
	return !l.assurance.away.Load() && l.progress.current(now) && !l.service.stating(l.session)
}

// hasAgent reports whether an agent of the source has a session here.
func (s *localSessions) hasAgent(source string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for l := range s.all[source] {
		if ingestv1.OfAgent(l.session.Epoch) {
			return true
		}
	}
	return false
}
