package source

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// Forget selects which bindings of a source are ended at an operator's request. The zero value selects all bindings of the source, and also
// the source's link definitions.
type Forget struct {
	Missing bool   // select only bindings that a DHCP server may have lost: the server once had them, but its newest resync omits them
	Agent   string // select only bindings whose latest report came from this agent; empty means any agent
	Keep    bool   // keep all bindings; the cluster only stops waiting for Agent

	// If Maintenance is set, all bindings are kept. The cluster stops waiting for the server of Agent, and ignores that server's claims, until the server
	// returns. If Agent is empty, the cluster stops waiting for the partner server that has no agent.
	Maintenance bool
}

// Forget begins the sweep that ends the leases which an operator has selected. It may retire links. Call EnsureSweepRules and DropEmptyResyncs
// first.
func (s *Set) Forget(src *Source, what Forget) {
	var selected []uint8
	for gen, n := range src.LeasesByGeneration {
		if n > 0 && what.selects(src.resyncOf(uint8(gen))) {
			selected = append(selected, uint8(gen))
		}
	}
	src.renewGenerations(map[uint64]bool{}) // the empty set also separates the generation of several agents, which has no epoch
	for _, gen := range selected {
		src.sweepRules[gen] = sweepRule{all: true, forget: true}
	}
	src.beginSweep()
	if !what.Keep {
		s.forgetFacts(src, what.Missing, what.Agent)
	}
	hadLost := src.Trust.LostUntil > s.Clock || len(selected) > 0
	src.comparing = nil
	delete(src.Comparisons, what.Agent)
	if what.Agent == "" {
		src.Trust.endDoubt()
		src.Comparisons = nil
	}
	if what == (Forget{}) {
		src.Trust = trust{}
		src.Resyncing = src.Resyncing && src.Family != binding.IPv4 // a first resync that never ended is no reason for doubt any more
		s.Links.BeginSweep(src.Name)
		s.retireLinks(src, anyAgent)
	}
	s.forgetProofs(src, what, hadLost)
}

// pendingForget is an operator's Forget request whose sweep has not finished yet.
type pendingForget struct {
	at      binding.Time
	missing bool
	agent   string
}

// forgetFacts records a Forget request for the sweep. The sweep finds leases by their generation, but needs this record to find and remove the matching facts
// that are in doubt.
func (s *Set) forgetFacts(src *Source, missing bool, agent string) {
	if s.Level.Facts {
		others := slices.DeleteFunc(slices.Clone(src.forgets), func(f pendingForget) bool { return f.missing == missing && f.agent == agent })
		src.forgets = append(others[max(0, len(others)-2*record.MaxAgents):], pendingForget{s.Clock, missing, agent})
	}
}

// selects reports whether the leases of a resync are to end. nil stands for the leases that came without a resync.
func (f Forget) selects(of *resync) bool {
	switch {
	case f.Keep:
		return false
	case of == nil:
		return !f.Missing && f.Agent == ""
	}
	return (!f.Missing || of.lost) && (f.Agent == "" || of.Agent == f.Agent)
}

// forgetProofs makes a source stop waiting for what an operator's Forget names, and drops the contests that go with it.
//
// Forget.Missing has two meanings. With hadLost (the source was in doubt after a loss, or the request has selected leases), it accepts that
// loss. Without, it says that a partner which has no agent is gone.
func (s *Set) forgetProofs(src *Source, what Forget, hadLost bool) {
	c := &src.Proof
	wholeSource := what.Agent == "" || len(c.agents) == 1 && c.agent(what.Agent) != nil
	switch {
	case what == (Forget{}):
		*c = completeness{Overdue: c.Overdue}
	case what.Missing:
		if c.suspicion = (suspicion{}); wholeSource {
			c.lostAt = 0
		}
		if !hadLost && len(c.agents) > 0 && c.lacksPartner(c.agents[0].Partner) {
			s.declarePartnerGone(c)
		}
	case what.Keep && wholeSource:
		s.retireSource(src)
	case c.agent(what.Agent) != nil:
		if !c.agent(what.Agent).renamed {
			s.declarePartnerGone(c)
		}
		s.forgetAgent(src, what.Agent, what.Keep)
	}
	if what.Agent == "" {
		s.contests.removeIf(func(x contest) bool {
			return x.source == src.Number && !(what.Keep || c.agent(x.agent) != nil)
		})
	}
	s.advance(src)
}

// forgetAgent stops waiting for an agent, retires its IPv4 links, and removes its stale contests. It also removes its other contests, unless
// keep is true. keep means that clients still use the leases of its server.
func (s *Set) forgetAgent(src *Source, name string, keep bool) {
	src.Proof.remove(name)
	if name != "" {
		s.contests.removeIf(func(x contest) bool { return (!keep || x.stale) && x.source == src.Number && x.agent == name })
		its := func(agent string) bool { return agent == name }
		s.Links.BeginSweepOf(src.Name, its)
		s.retireLinks(src, its)
	}
}

// retireSource stops waiting for the servers of a source, and retires its IPv4 links. Its leases stay until they run out. Its IPv6 links stay too,
// because relays query leases by link.
func (s *Set) retireSource(src *Source) {
	src.Proof, src.Resyncing = completeness{Overdue: src.Proof.Overdue}, false
	src.Trust.Vouched = 0
	src.Trust.endDoubt()
	s.contests.removeIf(func(x contest) bool { return x.stale && x.source == src.Number })
	if src.Family == binding.IPv4 {
		s.Links.BeginSweep(src.Name)
		s.retireLinks(src, anyAgent)
	}
}
