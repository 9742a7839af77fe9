package source

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/internal/proof"
)

// A few missing leases raise no doubt while the partner's agent looks, because the partner has what its server granted (see wasWatched). After an
// outage that agent may only be the second to catch up. It is then a witness: when it returns with the data that it had before, it reports the
// releases that it has seen, and the doubt ends if they explain the missing leases. A lease that is still missing shows a true loss, which may
// include what the server had not yet sent to its partner.

// callWitnesses is called before a resync of the agent raises a suspicion. No witness can end an earlier doubt.
func (s *Set) callWitnesses(src *Source, agent string) {
	suspect := src.Proof.agent(agent)
	switch {
	case suspect == nil || !suspect.sharesLeases():
		src.dismissWitnesses()
	case !src.mayHaveLost(s.Clock):
		src.dismissWitnesses()
		for _, a := range src.Proof.agents {
			if a.Agent != agent && a.sharesLeases() && !a.InMaintenance() {
				src.Proof.edit(a.Agent).witnessOf = src.memoryAt(a.Agent, suspect.Complete)
			}
		}
	}
}

// hearWitness is called after a look of the agent a.
func (src *Source) hearWitness(a *Agent) {
	if !a.sharesLeases() {
		// Its partner may have served alone. But an agent that was frozen says the same, until it has asked its server again.
		seesPairWell := func(b Agent) bool { return b.sharesLeases() && b.Complete > src.LastResync }
		if a.witnessOf != 0 && !slices.ContainsFunc(src.Proof.agents, seesPairWell) {
			a.witnessOf = 0
		}
		return
	}
	hasSameData := a.witnessOf != 0 && a.witnessOf == src.memoryAt(a.Agent, record.Never)
	if hasSameData && a.Complete > src.LastResync && !src.Resyncing {
		if x := &src.Proof.suspicion; x.until == 0 && src.Trust.LostUntil > a.Complete { // else no sweep has found evidence
			*x = suspicion{until: src.Trust.LostUntil, began: record.Never}
			src.Trust.endDoubt()
			src.beginSweep()
		}
		src.dismissWitnesses()
	}
}

// sharesLeases reports whether the agent's server exchanged leases with its partner at the last look.
func (a *Agent) sharesLeases() bool { return a.Partner == proof.Updated || a.Partner == proof.Shared }

// dismissWitnesses lets the present doubt last its time.
func (src *Source) dismissWitnesses() {
	src.Proof.agents = slices.Clone(src.Proof.agents)
	for i := range src.Proof.agents {
		src.Proof.agents[i].witnessOf = 0
	}
}

// noteMemory is called before a resync begins. A resync is forgotten once it has no leases, so memoryAt needs to know how old a Memory is.
func (s *Set) noteMemory(src *Source, begin *ResyncBegin) {
	a := src.Proof.agent(begin.Agent)
	if src.Family != binding.IPv4 || a == nil {
		return
	}
	if a.dataSince == 0 || begin.Memory != src.memoryAt(a.Agent, record.Never) {
		src.Proof.edit(a.Agent).dataSince = s.Clock
	}
}

// memoryAt returns the Memory of an agent's newest resync up to the time t, or 0.
func (src *Source) memoryAt(agent string, t binding.Time) (memory uint64) {
	if a := src.Proof.agent(agent); a != nil && a.dataSince != 0 && a.dataSince <= t {
		t = record.Never
	}
	var newest binding.Time
	for _, x := range src.resyncs {
		if x.Agent == agent && x.began >= newest && x.began <= t {
			newest, memory = x.began, x.Memory
		}
	}
	return memory
}
