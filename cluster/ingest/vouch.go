package ingest

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/store"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Nodes say that an IPv4 address is free only while the leader vouches for its source (fsm/store/doubt.go). It does so while a feeder of the
// source has a session, has stated everything, and keeps up with its server.
const (
	vouchEvery  = store.VouchFor / 5
	reportLasts = 3 * time.Second // an IPv4 agent reports every second; without that it may be frozen, or cut off
	maxLag      = 2 * time.Second // how long the oldest change of an agent that keeps up has waited for its acknowledgement
	firstLag    = maxLag / 20     // the same in the first report of a session: it may have changes from the time without a leader
)

// assurance is whether the leader can vouch for the source of a session.
type assurance struct {
	resumed  atomic.Bool  // whether the feeder may have stated everything: in this session, or in an earlier one of its epoch
	reported atomic.Bool  // whether a report has come
	until    atomic.Int64 // Unix nanoseconds: until when its newest report says that it keeps up
	caughtUp atomic.Bool  // whether it has stated everything since it last failed to keep up
}

// heard notes a report of the session's feeder.
func (l *localSession) heard(r *ingestv1.Report, at time.Time) {
	a, limit := &l.assurance, maxLag
	if !a.reported.Swap(true) {
		limit = firstLag
	}
	keepsUp := !away(r) && r.GetLagMs() <= uint64(limit.Milliseconds())
	if l.ipv4.Load() && r.ResyncAgeMs != nil && l.progress.ranOn && !a.resumed.Load() && l.hasBegun() {
		a.resumed.Store(true)
	}
	if keepsUp {
		a.until.Store(at.Add(reportLasts).UnixNano())
	} else {
		a.until.Store(0)
	}
	if keepsUp != a.caughtUp.Load() {
		l.reconsider()
	}
}

// hasBegun reports whether the session's epoch has begun a full statement. The resync of which an agent reports may be of an earlier one.
func (l *localSession) hasBegun() bool {
	m, ok := l.service.sessions.(interface{ View() *store.View })
	if !ok {
		return false
	}
	v := m.View()
	defer v.Release()
	return v.HasBegun(l.session.Source, l.session.Epoch)
}

// stated notes that a full statement of the session has ended.
func (l *localSession) stated() {
	l.assurance.resumed.Store(true)
	l.assurance.caughtUp.Store(true)
	l.reconsider()
}

// reconsider has the leader look at once whether it can vouch for the session's source.
func (l *localSession) reconsider() {
	if l.ipv4.Load() {
		select {
		case l.service.doubt <- struct{}{}:
		default:
		}
	}
}

// upToDate reports whether the cluster has what the session's server has. Later full statements of a feeder that keeps up do not matter: its
// changes arrive meanwhile.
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

// vouch proposes which IPv4 sources are up to date, again and again and whenever that changes, until ctx ends. Only a leader has sessions.
// Without IPv4 sources it proposes nothing.
func (s *Service) vouch(ctx context.Context) {
	ticker := time.NewTicker(vouchEvery)
	defer ticker.Stop()
	var last []uint16
	for {
		again := false
		select {
		case <-ticker.C:
			again = true
		case <-s.doubt:
		case <-ctx.Done():
			return
		}
		sources := s.upToDate()
		if slices.Equal(sources, last) && (len(sources) == 0 || !again) {
			continue
		}
		last = sources
		if _, err := s.node.Propose(ctx, fsm.AppendVouch(nil, sources)); err != nil { // then what it has vouched for runs out
			s.log.Debug("cannot vouch for the IPv4 sources", "error", err)
		}
	}
}

// upToDate returns the numbers of the IPv4 sources that have a session which is up to date, in order.
func (s *Service) upToDate() (numbers []uint16) {
	names := s.local.upToDate(time.Now())
	m, ok := s.sessions.(interface{ View() *store.View })
	if len(names) == 0 || !ok || s.level() < fsm.IPv4Level {
		return nil
	}
	v := m.View()
	defer v.Release()
	for _, x := range v.Sources() {
		if names[x.Name] {
			numbers = append(numbers, x.Number)
		}
	}
	return numbers
}

func (s *localSessions) upToDate(now time.Time) map[string]bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	names := map[string]bool{}
	for name, sessions := range s.all {
		for l := range sessions {
			if l.ipv4.Load() && !ingestv1.OfCommand(l.session.Epoch) && l.upToDate(now) {
				names[name] = true
			}
		}
	}
	return names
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
