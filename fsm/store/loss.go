package store

import (
	"cmp"
	"slices"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
)

// A look finds only what the server has. If a DHCPv4 server lost data while no agent read it, clients may use leases that neither the server
// nor the cluster has. The source is then in doubt for its longest lease time. This file finds such a loss, from format level 10 on.

// suspicion makes the sweep after a resync look for evidence of a loss: a lease in force that the server no longer has, and that is at least
// as new as the newest lease that it still has unchanged. An older one may simply have been released.
type suspicion struct {
	until binding.Time // the value for trust.lostUntil if there is evidence; 0: no suspicion
	kept  newestKept   // the newest lease that the resync repeated unchanged
}

// newestKept is the stamp of the newest lease that a resync repeated unchanged, if there is one.
type newestKept struct {
	any   bool
	stamp uint32
}

// foundAgain reports whether the resync st has repeated all leases that were missing before it. The server then has its data back.
func (src *source) foundAgain(st *statement) (found bool) {
	for i := range src.statements {
		if x := &src.statements[i]; x.lost && st.seen[x.gen].before {
			if src.stated[x.gen] > 0 {
				return false
			}
			found = found || st.seen[x.gen].any
		}
	}
	return found
}

// judgeLoss decides at the end of the resync st whether the server may have lost leases that the cluster never had. It is called after judge.
func (s *Store) judgeLoss(src *source, st *statement, end StatementEnd) {
	t, since := &src.trust, max(cmp.Or(src.proof.complete, src.trust.vouched), src.lastResync)
	if st.All || since == 0 || since == never || s.wasWatched(src, st, since) {
		return
	}
	var kept newestKept
	missing, repeated, back := false, false, false
	for i := range src.statements {
		x, seen := &src.statements[i], st.seen[src.statements[i].gen]
		if !seen.before || x.foreign(st.Agent) {
			continue
		}
		missing, repeated, back = missing || x.lost && src.stated[x.gen] > 0, repeated || seen.any || src.stated[x.gen] == 0, back || seen.back
		if seen.any && (!kept.any || int32(seen.stamp-kept.stamp) > 0) {
			kept = newestKept{true, seen.stamp}
		}
	}
	until := s.clock.Add(time.Duration(t.longest) * time.Second)
	young := end.Dated && s.clock.Add(-time.Duration(end.DataAge)*time.Second) > since // the server has no data from the time of the last look
	switch {
	case end.Dated && back, young && !t.recalled && (missing || !repeated), missing && !repeated && !end.Dated:
		t.lostUntil = until
	case missing:
		src.proof.suspicion = suspicion{until, kept}
	}
}

// wasWatched reports whether the cluster has got every lease that the server of the resync st gave, whatever the server has lost since. That
// is so if the same agent has read the same data all the time, or if a partner's agent has. An agent that only polls has not read
// what the server gave between two lists, but without a Memory it cannot tell a loss from releases.
func (s *Store) wasWatched(src *source, st *statement, since binding.Time) bool {
	polls := false
	for _, a := range src.proof.agents {
		if a.Agent == st.Agent {
			polls = a.Polls
		} else if a.Partner.Covers() && a.Complete.Add(VouchFor) > st.began {
			return true
		}
	}
	return slices.ContainsFunc(src.statements, func(x statement) bool { // not a later resync, which may have been aborted
		return x.gen != st.gen && x.began <= since && (x.Epoch == st.Epoch && (!polls || st.Memory == 0) || x.Memory == st.Memory && st.Memory != 0)
	})
}

// noteKept is called by the sweep for each active lease of the source that stays.
func (s *Store) noteKept(src *source, e packed) {
	x := &src.proof.suspicion
	if x.until != 0 && src.lacks(e.gen()) && e.expiry() > s.clock && (!x.kept.any || int32(e.stamp()-x.kept.stamp) >= 0) {
		src.trust.lostUntil, *x = max(src.trust.lostUntil, x.until), suspicion{}
	}
}

// judgeResync draws the conclusions from the resync st, which has just ended.
func (s *Store) judgeResync(src *source, st *statement, end StatementEnd) {
	ipv4 := src.family == binding.IPv4
	if s.proves && ipv4 && (src.foundAgain(st) || st.Once && st.All) {
		src.trust.lostUntil = 0
	}
	if st.All || len(src.proof.agents) == 1 { // its only server no longer has them
		s.contests.removeBefore(src.number, st.began)
	}
	s.judge(src, st, end.Now)
	switch {
	case !s.proves:
		if ipv4 {
			s.judgeTrust(src, st, end)
		}
	case st.Once && st.All && !st.Copy:
		if src.proof.pushed, src.proof.agents = true, nil; ipv4 {
			src.trust.vouched = never
		}
	case st.Once:
		src.proof.pushed, src.trust.vouched = false, min(src.trust.vouched, s.clock)
	case ipv4:
		s.judgeLoss(src, st, end)
	}
}
