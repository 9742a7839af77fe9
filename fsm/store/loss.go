package store

import (
	"cmp"
	"slices"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/proof"
)

// A look finds only what the server has. If a DHCPv4 server lost data while no agent read it, clients may use leases that neither the server
// nor the cluster has. The source is then in doubt for its longest lease time. If a DHCPv6 server did, clients may have renewed the missing
// leases, which are then overdue for one lifetime. This file finds such a loss, from format level 10 on.

// suspicion makes the sweep after a resync look for evidence of a loss: a lease in force that the server no longer has, and that is at least
// as new as the newest lease that it still has unchanged. An older one may simply have been released.
type suspicion struct {
	until binding.Time // the value for trust.lostUntil if there is evidence; 0: no suspicion
	kept  newestKept   // the newest lease that the resync repeated unchanged
	after binding.Time // only the leases of resyncs that began after this time are evidence: earlier losses were judged before
	began binding.Time // and not those of resyncs that began later than this
	older bool         // whether a missing lease came back in an older version: see noteFound
}

// newestKept is the stamp of the newest lease that a resync repeated unchanged, if there is one.
type newestKept struct {
	any   bool
	stamp uint32
}

func (k *newestKept) add(stamp uint32) {
	if !k.any || int32(stamp-k.stamp) > 0 {
		*k = newestKept{true, stamp}
	}
}

// noteFound records that the source has repeated the missing lease old as e, while the source is in doubt. The server may have its data back.
func (src *source) noteFound(old, e *entry) {
	x := &src.proof.suspicion
	if src.trust.lostUntil == 0 || len(src.proof.agents) == 0 || old.source != src.number || x.until != 0 || !src.lacks(old.gen) {
		return
	}
	if x.older = x.older || int32(e.stamp-old.stamp) < 0; e.stamp == old.stamp {
		x.kept.add(old.stamp)
		x.began = max(x.began, src.of(old.gen).began)
	}
}

// reviewLoss turns the doubt back into a suspicion if missing leases were found. The sweep then decides whether the data is as new as the
// cluster's was. What the server gave after the loss does not count: the cluster has got that.
func (src *source) reviewLoss() {
	if x := &src.proof.suspicion; x.until == 0 && x.kept.any && !x.older {
		x.until, src.trust.lostUntil = src.trust.lostUntil, 0
		src.beginSweep()
	}
}

// judgedUpTo returns when the newest resync began whose missing leases were judged already as a loss of this agent's server.
func (src *source) judgedUpTo(agent string) (t binding.Time) {
	if x := &src.proof.suspicion; x.until != 0 { // the sweep has not judged them yet
		return x.after
	}
	for i := range src.statements {
		if x := &src.statements[i]; x.lost && !x.foreign(agent) {
			t = max(t, x.began)
		}
	}
	return t
}

// judgeLoss decides at the end of the resync st whether the server may have lost leases that the cluster never had. It is called after judge,
// with the value that judgedUpTo had before.
func (s *Store) judgeLoss(src *source, st *statement, end StatementEnd, judged binding.Time) {
	t, since := &src.trust, max(cmp.Or(src.proof.complete, src.trust.vouched), src.lastResync)
	until := s.clock.Add(time.Duration(t.longest) * time.Second)
	if end.Lost && src.family == binding.IPv4 {
		t.lostUntil = until
		return
	}
	if st.All || since == 0 || since == never || s.wasWatched(src, st, since) {
		return
	}
	var kept newestKept
	missing, repeated, back, empty := false, false, src.proof.wentBack, true
	for i := range src.statements {
		x, seen := &src.statements[i], st.seen[src.statements[i].gen]
		if empty = empty && !seen.before; !seen.before || x.foreign(st.Agent) {
			continue
		}
		missing, repeated = missing || x.lost && x.began > judged && src.stated[x.gen] > 0, repeated || seen.any || src.stated[x.gen] == 0
		if seen.any {
			kept.add(seen.stamp)
		}
	}
	young := end.Dated && s.clock.Add(-time.Duration(end.DataAge)*time.Second) > since // the server has no data from the time of the last look
	paired := s.pairs && slices.ContainsFunc(src.proof.agents, func(a agent) bool { return a.Agent != st.Agent && a.Partner != proof.None && !a.inMaintenance() })
	switch {
	case src.family != binding.IPv4:
		if missing && (back || young && !repeated || !end.Dated && src.stated[st.gen] == 0) {
			src.proof.lostAt = s.clock
		}
	case paired && !missing && !back: // all that is old may have come from the partner, like the very first leases of a pair
	case back, young && !t.recalled && (missing || !repeated), (missing || empty) && !repeated && !end.Dated:
		t.lostUntil = until
	case missing:
		src.proof.suspicion = suspicion{until: until, kept: kept, after: judged, began: never}
	}
}

// wasWatched reports whether the cluster has got every lease that the server of the resync st gave, whatever the server has lost since. That
// is so if the same agent has read the same data all the time, if a partner's agent has, or if the server was in maintenance. A running
// agent is not enough: it may have been frozen, or between two lists. But one without a Memory cannot tell a loss from releases.
func (s *Store) wasWatched(src *source, st *statement, since binding.Time) bool {
	for _, a := range src.proof.agents {
		partner := !a.inMaintenance() && (a.informed() || s.pairs && a.Partner == proof.Apart) // a server that restarts is apart until it has synchronized
		if a.Agent != st.Agent && partner && (a.Complete.Add(VouchFor) > st.began || s.pairs && a.Polls) || a.Agent == st.Agent && a.returning() {
			return true
		}
	}
	return slices.ContainsFunc(src.statements, func(x statement) bool { // not a later resync, which may have been aborted
		return x.gen != st.gen && x.began <= since && (x.Epoch == st.Epoch && st.Memory == 0 || x.Memory == st.Memory && st.Memory != 0)
	})
}

// noteKept is called by the sweep for each active lease of the source that stays.
func (s *Store) noteKept(src *source, e packed) {
	x := &src.proof.suspicion
	if x.until == 0 || !src.lacks(e.gen()) || e.expiry() <= s.clock {
		return
	}
	if began := src.of(e.gen()).began; x.after < began && began <= x.began && (!x.kept.any || int32(e.stamp()-x.kept.stamp) >= 0) {
		src.trust.lostUntil, *x = max(src.trust.lostUntil, x.until), suspicion{}
	}
}

// wasWiped reports whether the resync st of a database lacks nearly all leases that were sent with its Memory. An agent keeps the Memory of a
// database when it restarts, and cannot see whether single leases were deleted meanwhile, or the whole table. Clients still use those of a wipe.
func (src *source) wasWiped(st *statement) bool {
	if st.Memory == 0 || st.All || !slices.ContainsFunc(src.proof.agents, func(a agent) bool { return a.Database != 0 }) {
		return false
	}
	var listed, most int
	missing := map[string]int{} // by agent, because each has sent all leases. That of another agent includes the listed ones
	for gen, n := range src.stated {
		if of := src.of(uint8(gen)); !st.seen[gen].before {
			listed += int(n)
		} else if of != nil && of.Memory == st.Memory && !of.lost {
			missing[of.Agent] += int(n)
			most = max(most, missing[of.Agent])
		}
	}
	return proof.IsWipe(most, listed)
}

// separateMemory gives the earlier resyncs with the Memory of st another one, as if the agent had seen the loss.
func (src *source) separateMemory(st *statement) {
	for i := range src.statements {
		if x := &src.statements[i]; !x.open && x.Memory == st.Memory {
			x.Memory = max(1, ^x.Memory)
		}
	}
}

// judgeResync draws the conclusions from the resync st, which has just ended.
func (s *Store) judgeResync(src *source, st *statement, end StatementEnd) {
	ipv4 := src.family == binding.IPv4
	if s.proves && ipv4 && st.Once && st.All {
		src.trust.lostUntil = 0
	}
	if st.All || len(src.proof.agents) == 1 { // its only server no longer has them
		s.contests.removeBefore(src.number, st.began)
	}
	src.reviewLoss()
	if s.pairs && src.wasWiped(st) {
		src.separateMemory(st)
	}
	judged := src.judgedUpTo(st.Agent)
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
	default:
		s.judgeLoss(src, st, end, judged)
	}
	src.proof.wentBack = false
	s.settleClaims(src, st)
}
