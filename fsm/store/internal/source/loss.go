package source

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/internal/proof"
)

// This file detects that a DHCP server has lost data. An agent's look at its server cannot show a loss, because a look finds only what the server still has.
//
// If a DHCPv4 server lost data while no agent read it, clients may use leases that neither the server nor the cluster has. The source is then in doubt for
// its longest lease time. If a DHCPv6 server lost data, clients may have renewed the missing leases. These leases are then kept as overdue for one
// lifetime.

// suspicion tells the sweep to look for evidence that the server has lost data. Evidence is a missing lease that is at least as new as every
// lease that the resync repeated unchanged. An older lease may simply have been released.
type suspicion struct {
	until binding.Time // the value for trust.LostUntil if there is evidence; 0: no suspicion
	kept  newestKept   // the newest lease that the resync repeated unchanged
	after binding.Time // only the leases of resyncs that began after this time are evidence: earlier losses were judged before
	began binding.Time // the leases of resyncs that began after this time are not evidence
	older bool         // whether a missing lease came back in an older version: see NoteFound

	justLooked bool // whether the agent's last look was shortly before the resync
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

// NoteFound records that a missing lease was reported again while its source is in doubt after a loss. The parameter old is the stored lease, and e is the
// report. The server's data may have been restored; reviewLoss checks that later.
func (src *Source) NoteFound(old, e *record.Entry) {
	x := &src.Proof.suspicion
	inDoubt := src.Trust.LostUntil != 0 && len(src.Proof.agents) > 0 && x.until == 0
	if !inDoubt || old.Source != src.Number || !src.Lacks(old.Generation) {
		return
	}
	x.older = x.older || int32(e.Stamp-old.Stamp) < 0
	if e.Stamp != old.Stamp {
		return
	}
	began := src.resyncOf(old.Generation).began
	x.began = max(x.began, began)
	isOfLaterData := src.Trust.lossFound != 0 && max(began, old.LastTransaction) >= src.Trust.lossFound // it has gone missing in a second loss
	if !isOfLaterData {
		x.kept.add(old.Stamp)
	}
}

// NoteUndoneEnd checks whether the IPv4 lease e shows a restore, because its end is stored. It does if a returning agent lists it, and no server
// has kept a copy that it could come from.
func (s *Set) NoteUndoneEnd(by *Reporter, end, e *record.Entry) {
	st := by.Resync
	if !e.IPv4() || st == nil || !st.Open || !by.hasRestarted(st) {
		return
	}
	wasRemoved := (end.State == binding.Released || end.State == binding.Deleted) && st.beganAfter(end) && s.FindEnder(end, nil) != nil
	isFromBefore := e.LastTransaction <= end.LastTransaction+record.HalfSecond // else a clock that is behind has dated a new lease
	if wasRemoved && isFromBefore && e.Expiry() > s.Clock && !s.mayHaveKeptCopy(by.Source, e) {
		by.Proof.wentBack = true
	}
}

// mayHaveKeptCopy reports whether a server may have missed the end of the IPv4 lease e. It gives its copy back when the pair synchronizes.
func (s *Set) mayHaveKeptCopy(src *Source, e *record.Entry) bool {
	isClaimed := s.contests.ofAddress(netip.AddrFrom4([4]byte(e.Octets[:4])), func(*contest) bool { return true }) != 0
	return isClaimed || s.mayHaveUnknownCopy(src, e)
}

// mayHaveUnknownCopy reports whether a server may have a copy of the lease e, although no agent has reported that copy.
func (s *Set) mayHaveUnknownCopy(src *Source, e *record.Entry) bool {
	isClaimUnknown := func(a Agent) bool {
		if a.InMaintenance() {
			return e.LastTransaction <= a.maintenance.Add(VouchFor)
		}
		hasUnseenPartner := a.Partner != proof.None && len(src.Proof.agents) == 1
		return hasUnseenPartner || a.Complete <= e.LastTransaction || a.untracked.until > s.Clock
	}
	return slices.ContainsFunc(src.Proof.agents, isClaimUnknown)
}

// reviewLoss checks again whether a server has lost data, because its data may have been restored. The sign of that is missing leases that have
// come back unchanged, and none in an older version. The doubt (Trust.LostUntil) then becomes a suspicion, which a new sweep confirms or drops.
// That sweep ignores leases that were granted after the loss: the cluster has received those.
func (src *Source) reviewLoss() {
	if x := &src.Proof.suspicion; x.until == 0 && x.kept.any && !x.older {
		x.until, src.Trust.LostUntil = src.Trust.LostUntil, src.Trust.firmUntil
		src.beginSweep()
	}
}

// ReviewsLossOf reports whether the sweep under way may end a doubt (see reviewLoss), and the lease was stored before that loss and ended after it.
func (src *Source) ReviewsLossOf(end record.Packed) bool {
	x, found := &src.Proof.suspicion, src.Trust.lossFound
	isReview := x.until != 0 && x.began != record.Never
	return isReview && found != 0 && end.LastTransaction() < found && found <= record.ChangeTime(end.Change()).Add(longestFileRead)
}

// longestFileRead is how long before its resync Kea's agent may have begun to send the leases of the file.
const longestFileRead = 5 * time.Minute

// makeDoubtFirm lets the present doubt last its time. It is about leases that the cluster does not have, so the return of others proves nothing.
func (s *Set) makeDoubtFirm(src *Source) {
	src.dismissWitnesses()
	src.Trust.firmUntil = src.Trust.LostUntil
}

// mayHaveLost reports whether a DHCPv4 source is in doubt after a loss, or a sweep is about to decide that.
func (src *Source) mayHaveLost(now binding.Time) bool {
	return src.Trust.LostUntil > now || src.Proof.suspicion.until != 0
}

// judgedUpTo returns the time up to which an agent's resyncs have already been checked for a loss of data. This is when its newest resync with
// missing leases began. If a sweep is still checking a suspicion, the result is suspicion.after.
func (src *Source) judgedUpTo(agent string) (t binding.Time) {
	if x := &src.Proof.suspicion; x.until != 0 { // the sweep has not judged them yet
		return x.after
	}
	for i := range src.resyncs {
		if x := &src.resyncs[i]; x.lost && !x.isOfOtherAgent(agent) {
			t = max(t, x.began)
		}
	}
	return t
}

// judgeLoss decides at the end of the resync st whether the server may have lost leases that the cluster never had. The last argument is the result
// of judgedUpTo, and keeps an old loss from counting twice. Call judgedUpTo first, then setSweepRules, then judgeLoss.
func (s *Set) judgeLoss(src *Source, st *resync, end ResyncEnd, judged binding.Time) {
	t, since := &src.Trust, max(cmp.Or(src.Proof.complete, src.Trust.Vouched), src.LastResync)
	until := s.Clock.Add(time.Duration(t.longest) * time.Second)
	if src.Family == binding.IPv4 && !src.mayHaveLost(s.Clock) {
		t.lossFound = st.began
	}
	switch {
	case end.Lost && src.Family == binding.IPv4:
		t.LostUntil = until
		s.makeDoubtFirm(src)
		return
	case end.Lost:
		src.Proof.lostAt = s.Clock
		return
	}
	if st.All || since == 0 || since == record.Never || s.wasWatched(src, st, since) {
		return
	}
	found, wentBack := src.compareWithEarlier(st, judged), src.Proof.wentBack
	youngData := end.Dated && s.Clock.Add(-time.Duration(end.DataAge)*time.Second) > since // nothing in it is from the time of the last look
	if src.Family != binding.IPv4 {
		emptyList := !end.Dated && src.LeasesByGeneration[st.gen] == 0
		startedAnew := youngData && !found.repeated || emptyList
		if found.missing && (wentBack || startedAnew) {
			src.Proof.lostAt = s.Clock
		}
		return
	}
	isPartner := func(a Agent) bool {
		isStarting := src.Proof.complete == 0 && a.Complete == 0 // before an agent's first look, it is unknown whether its server has a partner
		return a.Agent != st.Agent && (a.Partner != proof.None || isStarting) && !a.InMaintenance()
	}
	paired := slices.ContainsFunc(src.Proof.agents, isPartner)
	startedAnew := youngData && !t.recalled && (found.missing || !found.repeated)
	ageUnknown := !end.Dated && !found.repeated && (found.missing || !found.anyBefore) // and nothing links the list to the time before
	switch {
	case paired && !found.missing && !wentBack: // all that is old may have come from the partner, like the very first leases of a pair
	case t.recalled && !found.anyBefore && !wentBack: // the source has never reported a lease, so nothing shows a loss
	case wentBack, startedAnew, ageUnknown:
		t.LostUntil = until
		src.dismissWitnesses()
		if a := src.Proof.agent(st.Agent); paired && a != nil && !a.sharesLeases() { // what its partner gives back lacks the newest leases
			s.makeDoubtFirm(src)
		}
	case found.missing:
		s.callWitnesses(src, st.Agent)
		justLooked := src.hasJustLooked(st)
		src.Proof.suspicion = suspicion{until: until, kept: found.kept, after: judged, began: record.Never, justLooked: justLooked}
	}
}

// earlierLeases is what a resync shows about the leases that its agent had sent before.
type earlierLeases struct {
	anyBefore bool // whether the source had any leases from a resync
	missing   bool // whether leases are missing that no earlier check has counted
	repeated  bool // whether the resync has repeated any earlier lease
	kept      newestKept
}

// compareWithEarlier compares the resync st with the earlier resyncs of its agent. The last argument is the result of judgedUpTo. A missing lease
// counts only if its resync began after that time.
func (src *Source) compareWithEarlier(st *resync, judged binding.Time) (found earlierLeases) {
	for _, x := range src.resyncs {
		seen, left := st.repeated[x.gen], src.LeasesByGeneration[x.gen]
		found.anyBefore = found.anyBefore || seen.existedBefore
		if !seen.existedBefore || x.isOfOtherAgent(st.Agent) {
			continue
		}
		found.missing = found.missing || x.lost && x.began > judged && left > 0
		found.repeated = found.repeated || seen.any || left == 0
		if seen.any {
			found.kept.add(seen.stamp)
		}
	}
	return found
}

// wasWatched reports whether the cluster has received every lease that the server of the resync st granted. That is so if its agent has read the
// same data all the time, if a partner's agent kept looking, or if the server was in maintenance.
//
// An unbroken session is normally not enough: the agent may have been frozen, or waiting for its next poll. It is enough only if the agent sends no
// Memory, because then lost leases look the same as released ones.
func (s *Set) wasWatched(src *Source, st *resync, since binding.Time) bool {
	for _, a := range src.Proof.agents {
		// A server in the state Apart is treated as a partner too, because a restarted server has this state until it has synchronized with its partner.
		partner := !a.InMaintenance() && (a.informed() || a.Partner == proof.Apart)
		looking := a.Complete.Add(VouchFor) > st.began || a.Polls
		watchedByPartner := a.Agent != st.Agent && partner && looking && !src.hasLostToo(st, &a)
		if watchedByPartner || a.Agent == st.Agent && a.returning() {
			return true
		}
	}
	return slices.ContainsFunc(src.resyncs, func(x resync) bool { // not a later resync, which may have been aborted
		sameData := x.Epoch == st.Epoch && st.Memory == 0 || x.Memory == st.Memory && st.Memory != 0
		return x.gen != st.gen && x.began <= since && sameData
	})
}

// hasRestarted reports whether the session of st began after its agent's last look. Kea's agent begins several resyncs before it looks.
func (src *Source) hasRestarted(st *resync) bool {
	own := src.Proof.agent(st.Agent)
	return own != nil && !slices.ContainsFunc(src.resyncs, func(x resync) bool { return x.Epoch == st.Epoch && x.began <= own.Complete })
}

// isNewSinceRestart reports whether the lease e came while the agent of st was away, and only an aborted resync of the same session (of) has
// listed it. The server may have granted it after a loss.
func (src *Source) isNewSinceRestart(st, of *resync, e *record.Entry) bool {
	own := src.Proof.agent(st.Agent)
	isNew := own != nil && (e.Change > of.lastChange || record.ChangeTime(e.Change) > own.Complete.Add(VouchFor))
	return isNew && src.hasRestarted(st)
}

// mayHaveLeftTogether reports whether the agent of st has restarted, and a partner's agent last looked just before that. If that one has restarted
// too, its resync must still judge the older versions that st has listed: see hasLostToo.
func (src *Source) mayHaveLeftTogether(st *resync) bool {
	lookedJustBefore := func(a Agent) bool {
		return a.Agent != st.Agent && !a.InMaintenance() && a.Complete < st.began && st.began < a.Complete.Add(VouchFor)
	}
	return !st.Once && src.hasRestarted(st) && slices.ContainsFunc(src.Proof.agents, lookedJustBefore)
}

// hasLostToo reports whether the partner's server has loaded other data since the last look of the agent of st, and seems to have lost some.
// The first of two restored servers shows no loss while the other is presumed to have the leases. So the second must not rely on the first.
//
// If neither agent has restarted, both have read all leases. If only the partner's has, a silent agent of st may have been frozen.
func (src *Source) hasLostToo(st *resync, partner *Agent) bool {
	if own := src.Proof.agent(st.Agent); own == nil || partner.dataSince <= own.Complete {
		return false
	}
	lacksLeases := func(x resync) bool { return x.Agent == partner.Agent && x.lost && src.LeasesByGeneration[x.gen] > 0 }
	i := slices.IndexFunc(src.resyncs, lacksLeases)
	if src.hasRestarted(st) {
		return i >= 0 || partner.wentBack
	}
	isOfLaterSession := func(x resync) bool {
		return x.Agent == partner.Agent && x.began >= partner.dataSince && x.Epoch != src.resyncs[i].Epoch
	}
	return i >= 0 && !src.hasJustLooked(st) && slices.ContainsFunc(src.resyncs, isOfLaterSession)
}

// hasJustLooked reports whether the agent of st looked at its server just before st began.
func (src *Source) hasJustLooked(st *resync) bool {
	own := src.Proof.agent(st.Agent)
	return own != nil && own.Complete.Add(VouchFor) > st.began
}

// NoteKept checks whether a lease that the sweep keeps is evidence of a loss (see suspicion). If so, the source is in doubt.
func (s *Set) NoteKept(src *Source, rec record.Record, e record.Packed) {
	x := &src.Proof.suspicion
	if x.until == 0 || !src.Lacks(e.Generation()) || e.Expiry() <= s.Clock {
		return
	}
	// The lease went missing in an earlier loss at the partner server, and the source is already in doubt for that loss.
	if src.Trust.LostUntil > s.Clock && x.began == record.Never && src.isEarlierLossOfPartner(rec, e, s.Clock) {
		return
	}
	// A missing lease outside the pools is no evidence of a loss: dhcpd drops such a lease when its range has changed.
	if s.Level.ChangedPools && s.isOutsidePools(src, e) {
		return
	}
	// If the agent was away, a clock that was set forward could have cost unread leases too.
	if x.justLooked && s.isEndedByClockStep(src, e) {
		return
	}
	if began := src.resyncOf(e.Generation()).began; x.after < began && began <= x.began && (!x.kept.any || int32(e.Stamp()-x.kept.stamp) >= 0) {
		src.Trust.LostUntil, *x = max(src.Trust.LostUntil, x.until), suspicion{}
	}
}

// isEndedByClockStep reports whether the server lacks the lease e only because its clock was set forward.
func (s *Set) isEndedByClockStep(src *Source, e record.Packed) bool {
	if !src.LostByClock(e.Generation(), e.Stamp(), e.Valid()) {
		return false
	}
	ageByClusterTime := int32(uint32(s.Clock/1000) - e.Stamp())
	if int64(ageByClusterTime) >= int64(e.Valid()) {
		return true // the step has corrected a slow clock
	}
	// The clock is ahead now. If the agent has restarted too, a power cut may have taken leases that it had not read.
	return s.Level.Facts && src.isOfLastSession(e.Generation())
}

// isOfLastSession reports whether the agent that made the resync of this generation has made none in a later session.
func (src *Source) isOfLastSession(gen uint8) bool {
	of := src.resyncOf(gen)
	return !slices.ContainsFunc(src.resyncs, func(x resync) bool { return x.Agent == of.Agent && x.began >= of.began && x.Epoch != of.Epoch })
}

// isOutsidePools reports whether the source has pools in the subnet of the IPv4 lease e, and e is outside all of these pools.
func (s *Set) isOutsidePools(src *Source, e record.Packed) bool {
	octets, links := e.Octets(), s.Links.Snapshot()
	address, hasPools := netip.AddrFrom4([4]byte(octets[:4])), false
	for id := range links.Containing(address) {
		for _, server := range links.Servers(id) {
			if server.Source != src.Name {
				continue
			}
			if slices.ContainsFunc(server.Pools, func(p netip.Prefix) bool { return p.Contains(address) }) {
				return false
			}
			hasPools = hasPools || len(server.Pools) > 0
		}
	}
	return hasPools
}

// isEarlierLossOfPartner reports whether another agent's resync has found the lease e missing, and the newest finished resync adds nothing to
// that: since its own last loss, its agent has reported no version of the lease that still runs.
func (src *Source) isEarlierLossOfPartner(rec record.Record, e record.Packed, now binding.Time) bool {
	var newest resync
	for _, x := range src.resyncs {
		if !x.Open && x.began >= newest.began {
			newest = x
		}
	}
	claims := rec.OtherClaims(e)
	for x := range claims.All {
		if of := src.resyncOf(x.Generation); x.Source == src.Number && of != nil && of.began > src.Proof.suspicion.after && x.Expiry() > now {
			return false
		}
	}
	return src.resyncOf(e.Generation()).isOfOtherAgent(newest.Agent)
}

// wasWiped reports whether a lease database seems to have been emptied: the resync st lacks nearly all leases that were sent with the same Memory.
// Clients still use such leases, so they must not end. The Memory does not show this case: an agent keeps it over a restart, and cannot see whether
// single leases or the whole table were deleted meanwhile.
func (src *Source) wasWiped(st *resync) bool {
	if st.Memory == 0 || st.All || !slices.ContainsFunc(src.Proof.agents, func(a Agent) bool { return a.Database != 0 }) {
		return false
	}
	var listed, most int
	missing := map[string]int{} // by agent, because each has sent all leases. That of another agent includes the listed ones
	for gen, n := range src.LeasesByGeneration {
		if of := src.resyncOf(uint8(gen)); !st.repeated[gen].existedBefore {
			listed += int(n)
		} else if of != nil && of.Memory == st.Memory && !of.lost {
			missing[of.Agent] += int(n)
			most = max(most, missing[of.Agent])
		}
	}
	return proof.IsWipe(most, listed)
}

// separateMemory changes the Memory of every closed resync that has the same Memory as st. As a result, the sweep does not end the leases that st
// has omitted. They count as missing instead.
func (src *Source) separateMemory(st *resync) {
	if a := src.Proof.agent(st.Agent); a != nil && a.dataSince != 0 {
		src.Proof.edit(a.Agent).dataSince = st.began
	}
	for i := range src.resyncs {
		if x := &src.resyncs[i]; !x.Open && x.Memory == st.Memory {
			x.Memory = max(1, ^x.Memory)
		}
	}
}
