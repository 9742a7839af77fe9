package source

import (
	"slices"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/internal/proof"
)

// A lease and its claims name a source and a generation. This file finds the servers behind them.

// AgentOf returns the agent that last sent the entry, or "" if it is unknown.
func (s *Set) AgentOf(e *record.Entry) string {
	if of := s.At(e.Source).resyncOf(e.Generation); of != nil {
		return of.Agent
	}
	return ""
}

// singleAgentOf returns the agent that sent the leases of a generation. It returns "" if the agent is unknown, or there may be several.
func (src *Source) singleAgentOf(gen uint8) string {
	if of := src.resyncOf(gen); of != nil && !of.All && of.Agent != severalAgents {
		return of.Agent
	}
	return ""
}

// RunningAgent returns the agent that has sent a generation of a source. It returns nil for other kinds of feeder, because such feeders might never
// withdraw a claim.
func (s *Set) RunningAgent(source uint16, gen uint8) *Agent {
	return s.At(source).runningAgent(gen)
}

func (src *Source) runningAgent(gen uint8) *Agent {
	if a := src.Proof.agent(src.singleAgentOf(gen)); a != nil && a.Runs && a.Agent != "" {
		return a
	}
	return nil
}

// IsOtherServer reports whether the claim x has not expired, and certainly belongs to another server than the one that sent e.
func (s *Set) IsOtherServer(x *record.Claim, e *record.Entry) bool {
	switch {
	case x.Source == 0 || x.Source == e.Source && x.Generation == e.Generation || s.latestExpiry(x, e) <= s.Clock:
		return false
	case x.Source != e.Source:
		return true
	}
	agent := s.At(x.Source).singleAgentOf(x.Generation)
	return agent != "" && agent != s.At(e.Source).singleAgentOf(e.Generation)
}

// latestExpiry returns until when the claim x to the lease e counts. Claim.SetHolds may have taken a second from it, and an IPv4 address must
// not be free in that second.
func (s *Set) latestExpiry(x *record.Claim, e *record.Entry) binding.Time {
	if !e.IPv4() || x.Expiry() == record.Never {
		return x.Expiry()
	}
	return x.Expiry() + 1000
}

// HasDropped reports whether the server with the claim x has since made a resync without the lease e.
func (s *Set) HasDropped(x *record.Claim, e *record.Entry) bool {
	src := s.At(x.Source)
	return src.Lacks(x.Generation) || src.Sweeping && src.sweepEnds(x.Generation, e.Stamp, e.Valid)
}

// isRelisted reports whether the agent that has sent a generation has ended a later resync. What its server still had is in a later generation.
func (src *Source) isRelisted(gen uint8) bool {
	of := src.resyncOf(gen)
	return of == nil || slices.ContainsFunc(src.resyncs, func(x resync) bool { return x.Agent == of.Agent && !x.Open && x.began > of.began })
}

// ClaimedLifetime returns the valid lifetime in seconds of this source's lease e, which runs out at about the time now. It is longer than
// e.Valid if a server of a working pair has a version that lasts longer: a wrong clock may have made that one look older. A server that is apart
// has more likely missed a shorter renewal. So has an agent that has not looked since.
func (src *Source) ClaimedLifetime(e *record.Entry, now binding.Time) uint32 {
	for x := range e.OtherClaims.All {
		if x.Source != e.Source || x.Expiry() <= max(now, e.Expiry()+record.AgeSlack) || src.isRelisted(x.Generation) {
			continue
		}
		a := src.runningAgent(x.Generation)
		if a != nil && !a.InMaintenance() && a.Partner != proof.Apart && a.Complete > e.LastTransaction+record.AgeSlack {
			return uint32(min((x.Expiry()-e.LastTransaction)/1000, binding.Time(binding.Infinity-1)))
		}
	}
	return e.Valid
}

// Claimant returns the agent with the claim x, if its server counts and still has the lease e. It returns nil if that agent reads the same
// data as the agent except, which may be nil.
func (s *Set) Claimant(x *record.Claim, e *record.Entry, except *Agent) *Agent {
	a := s.RunningAgent(x.Source, x.Generation)
	if a == nil || a.InMaintenance() || a.ReadsDataOf(except) {
		return nil
	}
	if s.HasDropped(x, e) && !s.At(x.Source).LostByClock(x.Generation, e.Stamp, e.Valid) {
		return nil
	}
	if s.latestExpiry(x, e) <= s.Clock && (e.IPv4() || x.Expiry() <= a.Complete) { // otherwise it may have renewed the lease, and DHCPv6 cannot be silent
		return nil
	}
	return a
}

// PresumePartner returns a partner of the deleter's server that may have the IPv6 lease e, although its agent has not reported that. looksSoon
// is true if that agent is about to show it. DHCPv4 needs no such guess: it is silent until all agents have looked. dated is the time in
// the report of the deletion.
func (s *Set) PresumePartner(e *record.Entry, deleter *Agent, dated binding.Time) (x record.Claim, looksSoon bool) {
	src := s.At(e.Source)
	if e.IPv4() || src.Proof.agent(deleter.Agent) != deleter || deleter.Partner == proof.None {
		return x, false
	}
	// Kea dates a deletion like its lease. If it seems much later, cluster time has jumped, and any contact would seem later than the lease.
	awaitsWord := s.awaitsWordOnContact(src, deleter) && dated < e.LastTransaction+3*record.AgeSlack
	oldest := record.Never
	for i := range src.resyncs {
		y := e.OwnerClaim()
		y.Generation = src.resyncs[i].gen
		a := s.Claimant(&y, e, deleter)
		if a == nil || a.Partner == proof.None {
			continue
		}
		away := a.Complete < s.Clock-MarkAfter
		if away && s.GrantedAlone(deleter, e) && !awaitsWord {
			continue
		}
		// If the partner has deleted the lease before, that was a release, unless it has synchronized while its agent was away.
		mayHaveIt := !e.Replaced || away && !a.Polls && len(src.Proof.agents) == 2
		if mayHaveIt && a.Complete <= oldest { // of several partners, the one that is longest unheard
			x, looksSoon, oldest = y, !away, a.Complete
		}
	}
	return x, looksSoon
}

// GrantedAlone reports whether the agent's server, as of its last look, had lost its partner before the transaction e. The partner then lacks it.
func (s *Set) GrantedAlone(a *Agent, e *record.Entry) bool {
	isCutOff := a.Partner == proof.Apart || a.Partner == proof.Down
	return a.hadUpdates && isCutOff && e.LastTransaction > a.contactLost
}

// shortestMeeting is the least time in which a partner starts, synchronizes and fails again, and the other server restarts after that.
const shortestMeeting = 10 * time.Second

// wasLongDown reports whether an agent has restarted so long after its last look that its server may have met its partner meanwhile.
func (src *Source) wasLongDown(agent string) bool {
	a := src.Proof.agent(agent)
	return a != nil && slices.ContainsFunc(src.resyncs, func(x resync) bool {
		return x.Agent == agent && x.began > a.Complete.Add(shortestMeeting) && src.isFirstOfSession(&x)
	})
}

// awaitsWordOnContact reports whether a pair may have met since the agent's last look. After an outage, deletions come before the next look.
func (s *Set) awaitsWordOnContact(src *Source, a *Agent) bool {
	return s.Grace > 0 && len(src.Proof.agents) == 2 && !a.Polls && a.Complete.Add(VouchFor) < s.Clock
}

// HasMissed reports whether the absent server that is presumed to have the lease e has never got it, as its partner's newest look shows.
func (s *Set) HasMissed(presumed *Agent, e *record.Entry) bool {
	src := s.At(e.Source)
	showsIt := func(a Agent) bool { return a.Complete.Add(VouchFor) >= s.Clock && s.GrantedAlone(&a, e) }
	isAbsent := presumed.Complete.Add(VouchFor) < s.Clock
	return isAbsent && len(src.Proof.agents) == 2 && slices.ContainsFunc(src.Proof.agents, showsIt)
}

// FindEnder returns the agent that has reported an end. It returns nil if that is unknown, or reads the same data as the agent except, which
// may be nil.
func (s *Set) FindEnder(end *record.Entry, except *Agent) *Agent {
	for _, x := range s.At(end.Source).resyncs {
		if sessionOf(x.Epoch) != end.Ender() {
			continue
		}
		if ender := s.RunningAgent(end.Source, x.gen); ender != nil && !ender.ReadsDataOf(except) {
			return ender
		}
	}
	return nil
}

// KeepClaimsAsContests turns the claims to the IPv4 lease e into contests, because e has ended or was not stored. by is the report that ended
// the lease, or nil. The server that sent by gets no contest.
func (s *Set) KeepClaimsAsContests(duid []byte, e, by *record.Entry) {
	if !e.IPv4() {
		return
	}
	for x := range e.Claims {
		var ender *Agent
		if by != nil {
			ender = s.RunningAgent(by.Source, by.Generation) // each time, because addContest may replace the agents
		}
		a, until := s.Claimant(&x, e, ender), x.Expiry()
		if until-record.ExpiryRounding <= e.Expiry() {
			until = min(s.latestExpiry(&x, e), e.Expiry())
		}
		endedByOperator := by != nil && ender == nil && by.Source == x.Source // an operator speaks for the whole source
		if a == nil || until <= s.Clock || endedByOperator {
			continue
		}
		claim := s.newContest(duid, e)
		claim.source, claim.agent, claim.until, claim.stale = x.Source, a.Agent, until, true
		if i, found := s.findContest(claim.address, claim.source, claim.agent); found && !s.contests.list[i].stale && s.contests.list[i].until >= until {
			claim = s.contests.list[i] // a conflict of two clients stays one
			claim.noted = s.Clock
		}
		s.addContest(claim)
	}
}

// untracked records that the store lacks some claims of a server, after dropClaims or after maintenance. While it lacks them, looks at that server
// cannot prove "no lease".
type untracked struct {
	since binding.Time // a resync that begins at this time or later restores the claims
	until binding.Time // when the last of them expires
}

// dropClaims makes room for x in the full list of contests. It removes all contests of the server that has the most, and marks that server as
// untracked. So only one server is in doubt. If x belongs to that server, x is dropped too; otherwise it is added.
func (s *Set) dropClaims(x contest) {
	type server struct {
		source uint16
		agent  string
	}
	most, counts := server{x.source, x.agent}, map[server]int{}
	for _, y := range s.contests.list {
		its := server{y.source, y.agent}
		counts[its]++
		if counts[its] > counts[most] && y.agent != "" && s.At(y.source).Proof.agent(y.agent) != nil {
			most = its
		}
	}
	a := s.At(most.source).Proof.edit(most.agent)
	conflicts := 0
	drop := func(y contest) bool {
		if (server{y.source, y.agent}) != most {
			return false
		}
		a.untracked = (untracked{s.Clock + 1, max(a.untracked.until, y.until)})
		if !y.stale {
			conflicts++
		}
		return true
	}
	s.contests.removeIf(drop)
	if !drop(x) {
		s.addContest(x)
	}
	a.needsResync = a.needsResync || conflicts < counts[most]/4 // a resync brings conflicts of two clients back, and the list would be full again
}

// settleClaims is called at the end of the resync st. It removes the contests of st's agent that the resync did not repeat. If the agent was
// untracked before the resync began, it is now tracked again.
func (s *Set) settleClaims(src *Source, st *resync) {
	a := s.RunningAgent(src.Number, st.gen)
	if a == nil {
		return
	}
	s.contests.removeIf(func(x contest) bool { return x.source == src.Number && x.agent == st.Agent && x.noted < st.began })
	if a.untracked.since <= st.began {
		src.Proof.edit(st.Agent).untracked = untracked{}
	}
}
