package source

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/internal/proof"
)

// ResyncBegin describes a resync: a complete list of a DHCP server's leases, sent by one session of an agent.
type ResyncBegin struct {
	Epoch  uint64 // epoch of the session; 0 if unknown
	Agent  string // name of the agent, because several agents may share a source; empty if unknown
	Memory uint64 // a number that changes when the DHCP server may have lost leases; 0 if unknown
	Links  bool   // whether the resync includes the source's link definitions
	All    bool   // whether the resync lists all leases of the source; then unlisted leases end, even if another agent sent them
	Once   bool   // whether the resync comes from a command that runs once, so no running agent is expected
	IPv4   bool   // whether the source is known to be a DHCPv4 server, even if the resync has no leases
	Copy   bool   // whether a command sends this list while the server continues to grant leases
	Host   string // the name of the agent's host; set only if Agent is the name of the DHCP server
}

func (b *ResyncBegin) isOfCommand() bool { return b.Once || isCommandEpoch(b.Epoch) }

// mayEndLeasesOf reports whether the resync b may end the leases of the earlier resync x, or find them missing: see setSweepRules.
func (b *ResyncBegin) mayEndLeasesOf(x *resync) bool {
	return b.All || !x.isOfOtherAgent(b.Agent) || b.Memory != 0 && b.Memory == x.Memory
}

// resync stands for one list of a server's leases, and for the later reports of the same session. A lease that a list omits has ended only if
// the server once had it, and has lost no leases since (see setSweepRules). To decide that, each lease has a generation, which names the
// resync that reported it last. A generation has no resync if its session made none, or if it is older than format level 6.
type resync struct {
	ResyncBegin
	gen        uint8
	began      binding.Time  // by cluster time
	lastChange uint64        // the number of the store's last change when it began
	Open       bool          // between its begin and its end
	lost       bool          // a later resync of the same agent omitted the remaining bindings of this one, but did not prove that they ended
	lostAt     uint32        // the server's clock, as in a stamp, when later resyncs omitted them: see noteClock. 0 if unknown
	repeated   *[256]repeats // while it is open: the bindings that it has repeated, by their previous generation
}

// repeats summarizes the bindings of an earlier generation that an open resync has repeated. stamp is the time of the newest transaction that
// it repeated unchanged.
type repeats struct {
	any           bool
	wentBack      bool   // the resync had an older version of a known lease: so the server may also have lost other leases of that time
	existedBefore bool   // whether the generation had bindings when the resync began
	stamp         uint32 // seconds modulo 2^32
	firstExpiry   uint32 // the earliest expiry of the leases that the resync repeated unchanged, in the same unit as stamp; 0 if there is none
}

// covers reports whether the resync proves that an omitted lease with this stamp has ended: the server certainly had the lease, and has
// removed it since.
func (p repeats) covers(stamp uint32) bool {
	d := int32(stamp - p.stamp)
	return p.any && (d < 0 || d == 0 && !p.wentBack)
}

// resyncOf returns the source's resync with the generation gen, or nil.
func (src *Source) resyncOf(gen uint8) *resync {
	if i := slices.IndexFunc(src.resyncs, func(x resync) bool { return x.gen == gen }); i >= 0 {
		return &src.resyncs[i]
	}
	return nil
}

// IsOpen reports whether the resync with the generation gen is still under way.
func (src *Source) IsOpen(gen uint8) bool {
	of := src.resyncOf(gen)
	return of != nil && of.Open
}

// newestResync returns the newest resync of the session with this epoch, or nil.
func (src *Source) newestResync(epoch uint64) *resync {
	for i := len(src.resyncs) - 1; i >= 0; i-- {
		if src.resyncs[i].Epoch == epoch {
			return &src.resyncs[i]
		}
	}
	return nil
}

// beganAfter reports whether the resync began after the given entry was reported. For an active lease it uses the generation instead of the time of
// the last change. That change may have been a move to another link, which is not a report.
func (x *resync) beganAfter(old *record.Entry) bool {
	if old.Ended() {
		return record.ChangeTime(old.Change) <= x.began
	}
	return x.repeated == nil || x.repeated[old.Generation].existedBefore
}

// mayHaveBegunBefore reports whether the resync may have begun before the given lease was granted. It allows an error of record.AgeSlack: servers
// write whole seconds, and on a busy machine the message that begins a resync arrives late.
func (x *resync) mayHaveBegunBefore(old *record.Entry) bool {
	return old.Change > x.lastChange && old.LastTransaction >= x.began-record.AgeSlack
}

// isFirstOfSession reports whether no earlier resync of the session of st is known.
func (src *Source) isFirstOfSession(st *resync) bool {
	return !slices.ContainsFunc(src.resyncs, func(x resync) bool { return x.Epoch == st.Epoch && x.began < st.began })
}

// beganAtStamp reports whether a stamp is, by the cluster's clock, from the moment at which the resync began.
func (x *resync) beganAtStamp(stamp uint32) bool {
	d := binding.Time(stamp)*1000 - x.began
	return max(d, -d) < record.AgeSlack
}

// renewGenerations gives each session a new generation, unless its current one is empty. It skips the epochs that are set in the map, and adds the
// others to it. A sweep can then tell which leases were reported before this call, and which after it.
func (src *Source) renewGenerations(done map[uint64]bool) {
	if src.LeasesByGeneration[src.DefaultGeneration] > 0 {
		src.DefaultGeneration = src.takeGeneration()
	}
	for i := len(src.resyncs) - 1; i >= 0; i-- {
		if old := src.resyncs[i]; !done[old.Epoch] {
			done[old.Epoch] = true
			if src.LeasesByGeneration[old.gen] == 0 {
				continue
			}
			old.gen = src.takeGeneration() // while the resync is still there, for resetGeneration
			src.resyncs[i].Open, src.resyncs[i].repeated = false, nil
			src.resyncs = append(src.resyncs, old)
		}
	}
}

// ResyncEnd holds information about the DHCP server. A source sends this information at the end of a resync.
type ResyncEnd struct {
	Now     uint32 // the latest time that the server's clock has shown, in seconds modulo 2^32; 0 if unknown
	Dated   bool   // whether DataAge is known
	DataAge uint32 // minimum age of the server's lease data, in seconds

	LongestLease uint32 // the longest finite lease time of the server's configuration, in seconds; 0 if unknown
	Lost         bool   // whether the agent knows that the server has lost leases that were never sent
}

// hasOpenResync reports whether a resync of the source is open. An unfinished resync does not count once the same agent has ended a later one.
func (src *Source) hasOpenResync() bool {
	return slices.ContainsFunc(src.resyncs, func(x resync) bool {
		return x.Open && !slices.ContainsFunc(src.resyncs, func(y resync) bool { return !y.Open && y.Agent == x.Agent && y.began > x.began })
	})
}

// isSendingLinks reports whether an open resync includes links, and began at the given time or later. If so, old links must not be retired until
// that resync ends: when it began, the store forgot which links had been sent.
func (src *Source) isSendingLinks(since binding.Time) bool {
	return slices.ContainsFunc(src.resyncs, func(x resync) bool { return x.Open && x.Links && x.began >= since })
}

// isOfOtherAgent reports whether the resync was made by another agent than the one with this name, or by several agents.
func (x *resync) isOfOtherAgent(agent string) bool {
	return x.Agent == severalAgents || x.Agent != agent && x.Agent != "" && agent != ""
}

// Lacks reports whether the leases of a generation are missing: their server had them, and may have lost them.
func (src *Source) Lacks(gen uint8) bool {
	of := src.resyncOf(gen)
	return of != nil && of.lost
}

// HasResyncedSince reports whether an agent has completed a resync since the time t. If the agent is not known, it reports whether the source
// has completed one since the generation gen.
func (src *Source) HasResyncedSince(agent string, gen uint8, t binding.Time) bool {
	if agent == "" {
		return src.DefaultGeneration != gen && !src.Resyncing
	}
	return slices.ContainsFunc(src.resyncs, func(x resync) bool { return x.Agent == agent && !x.Open && x.began > t })
}

// NoteFeeder records who begins a resync.
func (s *Set) NoteFeeder(src *Source, begin *ResyncBegin) {
	src.Trust.recalled = src.Family == binding.IPv4 && src.Trust.longest == 0
	if !begin.Once && src.Trust.Vouched == record.Never {
		src.Trust.Vouched = s.Clock // an agent takes over from a command
	}
	s.emitInterruption(src, begin)
	if isAgentEpoch(begin.Epoch) {
		s.greetAgent(src, begin.Agent, begin.Host)
	}
	s.expect(src, begin)
	for _, old := range src.Proof.agents {
		if !src.hasLeasesOf(old.Agent) {
			src.Proof.mayReplace(begin.Agent, old.Agent)
		}
	}
}

// IgnoreResync drops a resync that finds no free generation. Its session then counts as having made none, because the server may have another
// Memory by now. Call DropEmptyResyncs first.
func (src *Source) IgnoreResync(epoch uint64) {
	src.resyncs = slices.DeleteFunc(src.resyncs, func(x resync) bool { return x.Epoch == epoch })
	src.Resyncing = src.hasOpenResync()
}

// OpenResync begins a resync, and cancels an unfinished one of the same session. lastChange is the number of the table's newest change. Call
// DropEmptyResyncs first.
func (s *Set) OpenResync(src *Source, begin ResyncBegin, lastChange uint64) {
	s.noteMemory(src, &begin)
	if before := src.newestResync(begin.Epoch); before != nil {
		before.Open, before.repeated = false, nil
	}
	seen := new([256]repeats)
	for gen, n := range src.LeasesByGeneration {
		seen[gen].existedBefore = n > 0
	}
	untouched := map[uint64]bool{}
	// A generation is a small number that marks leases, and there are only 256. Another session gets a new one only if this resync may end its leases.
	// Otherwise each resync would use up one generation for each server of the source.
	for i := range src.resyncs { // a session's newest resync comes last, and so decides
		untouched[src.resyncs[i].Epoch] = !begin.mayEndLeasesOf(&src.resyncs[i])
	}
	untouched[begin.Epoch] = true
	src.renewGenerations(untouched)
	src.resyncs = append(src.resyncs, resync{ResyncBegin: begin, gen: src.takeGeneration(), began: s.Clock, lastChange: lastChange, Open: true, repeated: seen})
	src.Resyncing = true
	if begin.Links {
		s.Links.BeginSweepOf(src.Name, src.sweptBy(&begin))
	}
}

// CloseResync ends the resync of a session, and begins the sweep. It may retire links. It returns false if the session has no open resync.
func (s *Set) CloseResync(src *Source, epoch uint64, end ResyncEnd) bool {
	src.resyncs = slices.Clone(src.resyncs) // views share the old slice
	st := src.newestResync(epoch)
	if st == nil || !st.Open {
		return false
	}
	end.Lost = src.takeUnwritten(st) || end.Lost
	if src.Trust.longest > 0 || end.Lost { // otherwise each new server would be in doubt after a restart of its agent, because it has no data
		src.Trust.NoteLeaseTime(end.LongestLease)
	}
	s.judgeResync(src, st, end)
	st.Open, st.repeated = false, nil
	src.Resyncing = src.hasOpenResync()
	src.LastResync = s.Clock
	if !st.isOfCommand() {
		s.noteWatch(src, st.Agent, proof.Watching)
	}
	src.beginSweep()
	linksAreAgents := src.Family == binding.IPv4 && st.Agent != ""
	if st.Links && (linksAreAgents || !src.isSendingLinks(st.began)) {
		s.retireLinks(src, src.sweptBy(&st.ResyncBegin))
	}
	c := comparison{agent: st.Agent, before: st.began - OnTheWay}
	if a := src.Proof.agent(st.Agent); a != nil && a.followsLog() { // no lease is on its way into a log, and a failover loses the newest
		c.before = st.began + 1
	}
	src.compareAgain(c)
	return true
}

// judgeResync decides at the end of the resync st which leases the sweep ends, and whether the server has lost data.
func (s *Set) judgeResync(src *Source, st *resync, end ResyncEnd) {
	ipv4 := src.Family == binding.IPv4
	if ipv4 && st.Once && st.All {
		src.Trust.endDoubt()
	}
	if st.All || len(src.Proof.agents) == 1 { // its only server no longer has them
		s.contests.removeBefore(src.Number, st.began)
	}
	if st.All && s.Level.Facts {
		src.forgets = append(slices.Clone(src.forgets[max(0, len(src.forgets)-2*record.MaxAgents):]), pendingForget{at: st.began - 1})
	}
	src.reviewLoss()
	memoryHidesLoss := src.wasWiped(st) || end.Lost && st.Memory != 0
	if memoryHidesLoss {
		src.separateMemory(st)
	}
	judged := src.judgedUpTo(st.Agent)
	s.setSweepRules(src, st, end.Now)
	if s.Level.Facts {
		s.noteWentBack(src, st, end, memoryHidesLoss)
	}
	awaitsPartner := ipv4 && src.mayHaveLeftTogether(st)
	switch {
	case st.Once && st.All && !st.Copy:
		src.Proof.Pushed, src.Proof.agents = true, nil
		if ipv4 {
			src.Trust.Vouched = record.Never
		}
	case st.Once:
		src.Proof.Pushed, src.Trust.Vouched = false, min(src.Trust.Vouched, s.Clock)
	default:
		s.judgeLoss(src, st, end, judged)
	}
	src.Proof.wentBack = src.Proof.wentBack && awaitsPartner && src.Trust.LostUntil <= s.Clock
	if a := src.Proof.agent(st.Agent); a != nil && a.wentBack != src.Proof.wentBack {
		src.Proof.edit(a.Agent).wentBack = src.Proof.wentBack
	}
	s.settleClaims(src, st)
}
