package store

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/proof"
)

// A server stops counting only when an operator says so: for maintenance, or for good. Nothing then waits for its agent, and it has no claims.
// Any sign of life ends the maintenance: a resync or a lease from its agent, or new contact with its partner. From format level 11 on.

func (a *agent) inMaintenance() bool { return a.maintenance != 0 }

// returning reports whether the agent's server is back from maintenance, and no resync has ended since.
func (a *agent) returning() bool { return a.untracked == untracked{a.returned, never} }

// beginMaintenance applies Forget.Maintenance.
func (s *Store) beginMaintenance(src *source, name string) {
	switch c := &src.proof; {
	case name == "":
		s.declarePartnerGone(c)
	case c.agent(name) == nil:
	case !c.agent(name).linked && !src.hasResyncOf(name): // only a resync names the sender of leases, so this agent counts again by its next proof
		s.declarePartnerGone(c)
		c.remove(name)
	default:
		a := c.edit(name)
		a.maintenance, a.needsResync = s.clock, false
		s.contests.removeIf(func(x contest) bool { return x.stale && x.source == src.number && x.agent == name })
	}
	src.advance()
}

// declarePartnerGone records an operator's word that a partner without an agent does not count.
func (s *Store) declarePartnerGone(c *completeness) {
	if c.partnerGone = true; s.pairs {
		c.goneSince = s.clock
	}
}

func (src *source) hasResyncOf(agent string) bool {
	return slices.ContainsFunc(src.statements, func(x statement) bool { return x.Agent == agent })
}

// endMaintenance makes the server of an agent count again, if it is in maintenance. It may still have leases that have ended meanwhile.
func (s *Store) endMaintenance(src *source, name string) {
	if a := src.proof.agent(name); a != nil && a.inMaintenance() {
		a = src.proof.edit(name)
		a.maintenance, a.returned, a.untracked, a.needsResync = 0, s.clock, untracked{s.clock, never}, true
	}
}

// regainsContact reports whether a look shows that the server of an agent gets its partner's updates again. Only the change counts: a server
// needs some seconds to notice that its partner has stopped.
func (c *completeness) regainsContact(agent string, p proof.Partner) bool {
	a := c.agent(agent)
	return p == proof.Updated && a != nil && a.Partner != proof.Updated
}

// wasHeard reports whether the partners of a server in maintenance have heard it since the maintenance began. r is the newest record of
// another server. This shows a return if nobody has noticed the stop. All servers must have had contact: in a hub, r may be another branch's.
func (c *completeness) wasHeard(resting *agent, r *proof.Record) bool {
	lacksContact := func(a agent) bool {
		return a.Agent != r.Agent && c.awaited(&a) && a.hadUpdates && a.Contact <= resting.maintenance
	}
	isPartner := resting.hadUpdates || len(c.agents) == 2
	return isPartner && r.Contact > resting.maintenance && !slices.ContainsFunc(c.agents, lacksContact)
}

// notePartnerDown lets the looks of a server count for its partners, if an operator has just told it that they are down. The agent of such a
// partner may have seen its server stop, and reported it as apart. If it reports that again, its server may be back, and counts again.
func (c *completeness) notePartnerDown(r *proof.Record) {
	if own := c.agent(r.Agent); r.Partner != proof.Down || own != nil && own.Partner == proof.Down {
		return
	}
	for _, a := range c.agents {
		if a.Partner == proof.Apart {
			c.edit(a.Agent).Partner = proof.Updated
		}
	}
}

// noteContact ends the maintenance of servers if the record shows that they are back, although their agents may still be away. It reports
// whether the operator's word that a partner is gone no longer holds.
func (s *Store) noteContact(src *source, r *proof.Record) bool {
	c := &src.proof
	regains := c.regainsContact(r.Agent, r.Partner)
	for _, a := range c.agents {
		if regains || a.inMaintenance() && c.wasHeard(&a, r) {
			s.endMaintenance(src, a.Agent)
		}
	}
	return regains || r.Contact > c.goneSince || len(c.agents) > 1 || r.Partner == proof.Shared
}

// partnerReturns reports whether the looks show that a server is back from maintenance, and the log does not have that yet.
func (c *completeness) partnerReturns(looks []proof.Look) bool {
	return slices.ContainsFunc(c.agents, func(a agent) bool { return a.inMaintenance() }) &&
		slices.ContainsFunc(looks, func(l proof.Look) bool { return c.regainsContact(l.Agent, l.Partner) })
}

// retireSource stops counting all servers of a source. Its leases stay until they run out, and so do its IPv6 links: relays ask by them.
func (s *Store) retireSource(src *source) {
	src.proof, src.resyncing = completeness{overdue: src.proof.overdue}, false
	src.trust.vouched, src.trust.lostUntil = 0, 0
	s.contests.removeIf(func(x contest) bool { return x.stale && x.source == src.number })
	if src.family == binding.IPv4 {
		s.links.BeginSweep(src.name)
		s.retireLinks(src, anyAgent)
	}
}
