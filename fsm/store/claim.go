package store

import (
	"bytes"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/proof"
)

// No server speaks for another: an operator's command, or a late request from its partner, deletes a lease at one server only. So from format
// level 11 on, each server that has a lease has a claim to it, which only its own reports withdraw. The claims to an active lease are its owner
// and its other reporters (source_second.go). A claim to an IPv4 address that has no such lease is a contest (contest.go).

// runningAgent returns the agent that has sent a generation of a source. It returns nil below format level 11, and for a feeder that is no
// agent: that may never withdraw a claim.
func (s *Store) runningAgent(source uint16, gen uint8) *agent {
	if !s.pairs {
		return nil
	}
	if a := s.sourceAt(source).proof.agent(s.agent(source, gen)); a != nil && a.Runs && a.Agent != "" {
		return a
	}
	return nil
}

// reporters yields the owner of an active lease, and then its other reporters.
func (e *entry) reporters(yield func(second) bool) {
	if yield(e.reporter()) {
		e.second.all(yield)
	}
}

// claimant returns the agent of the reporter x, if its server counts and still has the lease e. It returns nil if that agent reads the same
// data as the agent except, which may be nil.
func (s *Store) claimant(x *second, e *entry, except *agent) *agent {
	a := s.runningAgent(x.source, x.gen)
	if a == nil || a.inMaintenance() || a.readsDataOf(except) || s.hasDropped(x, e) {
		return nil
	}
	if x.expiry() <= s.clock && (e.ipv4() || x.expiry() <= a.Complete) { // otherwise it may have renewed the lease, and DHCPv6 cannot be silent
		return nil
	}
	return a
}

// expiryRounding is by how many milliseconds the expiry of a reporter may differ from that of the owner, for the same transaction.
const expiryRounding = 1000 + halfSecond

// clientHasLeft reports whether x is of another source than the lease e, and the client has renewed e after the last look at that source.
// That shows which server serves the client now.
func (s *Store) clientHasLeft(x *second, e *entry) bool {
	return s.pairs && x.source != e.source && e.lt > s.sourceAt(x.source).waitsUntil() && max(x.expiry()-e.expiry(), e.expiry()-x.expiry()) > expiryRounding
}

// withdrawClaim applies that the server of the report by has deleted the active lease old. It returns false, and changes nothing, if no other
// server has the lease.
func (s *Store) withdrawClaim(m move, old, by *entry) bool {
	deleter := s.runningAgent(by.source, by.gen)
	if deleter == nil {
		return false
	}
	heir, hadClaim := second{}, false
	for x := range old.reporters {
		if heir.source == 0 && s.claimant(&x, old, deleter) != nil && !s.clientHasLeft(&x, old) {
			heir = x
		}
		hadClaim = hadClaim || deleter.readsDataOf(s.runningAgent(x.source, x.gen))
	}
	awaitsLook := false
	if heir.source == 0 {
		heir, awaitsLook = s.presumePartner(old, deleter)
		awaitsLook = awaitsLook || s.grace > 0 // without a grace time no tick waits for a look, so an absent agent's next resync decides
	}
	switch heir.source {
	case 0: // a resync repeats a deletion, and the server that got the lease then may be down now
		owner := s.runningAgent(old.source, old.gen)
		return !hadClaim && owner != nil && owner.inMaintenance()
	case old.source: // no change for relays: the client uses the lifetime of its newest transaction
		s.edit(m, func(e *entry) {
			e.gen, e.replaced = heir.gen, true
			e.second = s.reportersBesides(&old.second, e, by)
			if awaitsLook && s.clock < e.expiry() {
				e.overdue, e.until = true, s.clock
			}
		})
	default:
		s.changeOwner(m, *old, &heir, true)
	}
	if s.events != nil {
		s.reportDeleted(m.duid, old, &heir)
	}
	return true
}

// presumePartner returns a partner of the deleter's server that may have the IPv6 lease e, although its agent has not reported that. looksSoon
// is true if that agent is about to show it. DHCPv4 needs no such guess: it is silent until all agents have looked.
func (s *Store) presumePartner(e *entry, deleter *agent) (x second, looksSoon bool) {
	src := s.sourceAt(e.source)
	if e.ipv4() || src.proof.agent(deleter.Agent) != deleter || deleter.Partner == proof.None {
		return x, false
	}
	oldest := never
	for i := range src.statements {
		y := e.reporter()
		y.gen = src.statements[i].gen
		a := s.claimant(&y, e, deleter)
		if a == nil || a.Partner == proof.None {
			continue
		}
		away := a.Complete < s.clock-markAfter
		// If the partner has deleted the lease before, that was a release, unless it has synchronized while its agent was away.
		mayHaveIt := !e.replaced || away && !a.Polls && len(src.proof.agents) == 2
		if mayHaveIt && a.Complete <= oldest { // of several partners, the one that is longest unheard
			x, looksSoon, oldest = y, !away, a.Complete
		}
	}
	return x, looksSoon
}

// settlePresumed ends a presumed lease if its agent has looked without finding it, and reports whether it did. If the agent is away, the
// lease is checked again later: an agent that has only lost its connection makes no resync. Near its expiry it becomes an ordinary lease, so
// that the patrol can extend it.
func (s *Store) settlePresumed(m move, e entry) bool {
	if a := s.runningAgent(e.source, e.gen); a != nil && a.Complete < e.until && s.grace > 0 {
		next := s.clock + min(max(s.clock-a.Complete, markAfter), recheckAfter)
		s.edit(m, func(e *entry) {
			if e.until = next; next >= extendFrom(e.expiry(), e.valid) {
				e.unmark()
			}
		})
		return false
	}
	return s.finishAt(m, binding.Deleted)
}

// outlivesEnd reports whether the reported lease e takes effect although the end k is newer. It does if another server has only deleted its
// own copy. In DHCPv4 that must have been while this server counted: otherwise it was most likely a release, and a contest is enough.
// It also does if contests become scarce: a stale lease costs less than doubt about all.
func (s *Store) outlivesEnd(k *known, duid []byte, e *entry) bool {
	end, a := &k.entry, s.runningAgent(e.source, e.gen)
	switch {
	case a == nil || !end.ended() || e.expiry() <= s.clock:
		return false
	case e.ipv4() && len(s.contests.list) >= maxContests/2:
		return true
	case end.state != binding.Deleted || !bytes.Equal(k.duid, duid) || e.ipv4() && markTime(end.mark) <= a.returned:
		return false
	}
	return slices.ContainsFunc(s.sourceAt(end.source).statements, func(x statement) bool {
		deleter := s.runningAgent(end.source, x.gen)
		return sessionOf(x.Epoch) == end.ender() && deleter != nil && !a.readsDataOf(deleter)
	})
}

// keepClaims turns the claims to an IPv4 lease that is not in the store, or no longer, into contests. by is the report that has ended the
// lease, or nil; its server has no claim.
func (s *Store) keepClaims(duid []byte, e, by *entry) {
	if !s.pairs || !e.ipv4() {
		return
	}
	for x := range e.reporters {
		var ender *agent
		if by != nil {
			ender = s.runningAgent(by.source, by.gen) // each time, because addContest may replace the agents
		}
		a, until := s.claimant(&x, e, ender), x.expiry()
		if until-expiryRounding <= e.expiry() {
			until = min(until, e.expiry())
		}
		if a == nil || until <= s.clock || by != nil && ender == nil && by.source == x.source { // an operator speaks for the whole source
			continue
		}
		claim := s.newContest(duid, e)
		claim.source, claim.agent, claim.until, claim.stale = x.source, a.Agent, until, true
		if i, found := s.findContest(claim.address, claim.source, claim.agent); found && !s.contests.list[i].stale && s.contests.list[i].until >= until {
			claim = s.contests.list[i] // a conflict of two clients stays one
			claim.noted = s.clock
		}
		s.addContest(claim)
	}
}

// otherExpiry returns binding.Entry.OtherExpiry. Readers need it from the lease's expiry until the next tick calls keepClaims.
func (r record) otherExpiry(p packed) (t binding.Time) {
	others := r.second(p)
	for x := range others.all {
		if x.expiry()-expiryRounding > p.expiry() {
			t = max(t, x.expiry())
		}
	}
	return t
}

// untracked says that the store does not have all claims of a server. Its looks prove no negative answer meanwhile.
type untracked struct {
	since binding.Time // a resync that begins at this time or later brings them back
	until binding.Time // when the last of them expires
}

// dropClaims makes room for the contest x. It stops tracking the claims of the server with the most contests, so that only that one is in doubt.
func (s *Store) dropClaims(x contest) {
	type server struct {
		source uint16
		agent  string
	}
	most, counts := server{x.source, x.agent}, map[server]int{}
	for _, y := range s.contests.list {
		its := server{y.source, y.agent}
		if counts[its]++; counts[its] > counts[most] && y.agent != "" && s.sourceAt(y.source).proof.agent(y.agent) != nil {
			most = its
		}
	}
	a := s.sourceAt(most.source).proof.edit(most.agent)
	conflicts := 0
	drop := func(y contest) bool {
		if (server{y.source, y.agent}) != most {
			return false
		}
		if a.untracked = (untracked{s.clock + 1, max(a.untracked.until, y.until)}); !y.stale {
			conflicts++
		}
		return true
	}
	if s.contests.removeIf(drop); !drop(x) {
		s.addContest(x)
	}
	a.needsResync = a.needsResync || conflicts < counts[most]/4 // a resync brings conflicts of two clients back, and the list would be full again
}

// settleClaims removes the contests that the resync st, which has just ended, did not repeat.
func (s *Store) settleClaims(src *source, st *statement) {
	a := s.runningAgent(src.number, st.gen)
	if a == nil {
		return
	}
	s.contests.removeIf(func(x contest) bool { return x.source == src.number && x.agent == st.Agent && x.noted < st.began })
	if a.untracked.since <= st.began {
		src.proof.edit(st.Agent).untracked = untracked{}
	}
}
