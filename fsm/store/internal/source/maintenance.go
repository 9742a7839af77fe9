package source

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/internal/proof"
)

// Only an operator can take a server out of service, for maintenance or permanently. The cluster then does not wait for the server's agent, and ignores
// the server's claims. Any sign of life ends the maintenance: a resync or a lease from the agent, or new contact with the partner server.

// InMaintenance reports whether an operator has said that the agent's server does not count.
func (a *Agent) InMaintenance() bool { return a.maintenance != 0 }

// returning reports whether the agent's server is back from maintenance, and no resync has ended since.
func (a *Agent) returning() bool { return a.untracked == untracked{a.Returned, record.Never} }

// BeginMaintenance applies Forget.Maintenance.
func (s *Set) BeginMaintenance(src *Source, name string) {
	switch c := &src.Proof; {
	case name == "":
		s.declarePartnerGone(c)
	case c.agent(name) == nil:
	case !c.agent(name).linked && !src.hasResyncOf(name): // only a resync names the sender of leases, so this agent counts again by its next proof
		s.declarePartnerGone(c)
		c.remove(name)
	default:
		a := c.edit(name)
		a.maintenance, a.needsResync = s.Clock, false
		s.contests.removeIf(func(x contest) bool { return x.stale && x.source == src.Number && x.agent == name })
	}
	s.advance(src)
}

// declarePartnerGone records an operator's decision that the source need not wait for a partner server that has no agent.
func (s *Set) declarePartnerGone(c *completeness) {
	c.partnerGone = true
	c.goneSince = s.Clock
}

func (src *Source) hasResyncOf(agent string) bool {
	return slices.ContainsFunc(src.resyncs, func(x resync) bool { return x.Agent == agent })
}

// EndMaintenance makes the server of an agent count again, if it is in maintenance. It may still have leases that have ended meanwhile.
func (s *Set) EndMaintenance(src *Source, name string) {
	if a := src.Proof.agent(name); a != nil && a.InMaintenance() {
		a = src.Proof.edit(name)
		a.maintenance, a.Returned, a.untracked, a.needsResync = 0, s.Clock, untracked{s.Clock, record.Never}, true
	}
}

// regainsContact reports whether p changes the agent's partner state to Updated. A repeated Updated proves nothing, because a server needs
// some seconds to notice that its partner has stopped.
func (c *completeness) regainsContact(agent string, p proof.Partner) bool {
	a := c.agent(agent)
	return p == proof.Updated && a != nil && a.Partner != proof.Updated
}

// mayBeContactOf reports whether a regained contact is a sign of life of a's server. reporter is the agent that has seen the contact. It is such
// a sign if no other server can be the partner. For a server of a pair, it is also one if both have the same IPv4 pools, or if no running server
// lacks a partner any more.
func (s *Set) mayBeContactOf(src *Source, a *Agent, reporter string) bool {
	isOtherPartner := func(b Agent) bool { return b.hadUpdates && b.Agent != a.Agent && b.Agent != reporter }
	if a.Agent == reporter || !slices.ContainsFunc(src.Proof.agents, isOtherPartner) {
		return true
	}
	lacksPartner := func(b Agent) bool {
		return isOtherPartner(b) && !b.InMaintenance() && b.Partner != proof.Updated && b.Complete >= s.Clock-MarkAfter
	}
	sharesPools := a.linked && !s.Links.AgentsApart(src.Name, a.Agent, reporter, RetireLimit)
	return a.hadUpdates && (sharesPools || !slices.ContainsFunc(src.Proof.agents, lacksPartner))
}

// wasHeard reports whether a server in maintenance has had contact with its partners since the maintenance began. The first argument is that
// server's agent, and r is the newest look at another server. This detects the server's return even if nobody saw it stop.
//
// All other paired servers must report contact too. One server may have several partners, so the contact in r may have been with a different one.
func (c *completeness) wasHeard(resting *Agent, r *proof.Record) bool {
	lacksContact := func(a Agent) bool {
		return a.Agent != r.Agent && c.awaited(&a) && a.hadUpdates && a.Contact <= resting.maintenance
	}
	isPartner := resting.hadUpdates || len(c.agents) == 2
	return isPartner && r.Contact > resting.maintenance && !slices.ContainsFunc(c.agents, lacksContact)
}

// notePartnerDown lets a server's looks count for its partners, once an operator has declared them down. It acts only on the first look r that
// shows this. A partner's last look may have said Apart merely because its server stopped, so that state becomes Updated (see coverable). If the
// partner says Apart again, its server may be back, and its own looks are needed again.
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

// noteContact ends the maintenance of each server that the look r shows to be running again, even if its agent is still absent. It returns true if
// the caller must clear completeness.partnerGone, because the partner is back or has an agent.
func (s *Set) noteContact(src *Source, r *proof.Record) bool {
	c := &src.Proof
	regains := c.regainsContact(r.Agent, r.Partner)
	certain := *r
	// Cluster time may run 10 % fast, so the same old contact can seem later in each report. To correct this, move the contact back by 10 % of its age. Only
	// the age beyond MarkAfter is corrected, because a server that returns quickly would otherwise be missed.
	certain.Contact -= max(s.Clock-r.Contact-MarkAfter, 0) / 10
	for _, a := range c.agents {
		mayHideNewer := len(c.agents) > 2 && s.Clock >= a.maintenance.Add(VouchFor) // a server with several partners reports its oldest contact
		isFromBefore := r.Contact != 0 && r.Contact < a.maintenance && !mayHideNewer
		isNewContact := regains && !isFromBefore && a.InMaintenance() && s.mayBeContactOf(src, &a, r.Agent)
		if isNewContact || (a.InMaintenance() && c.wasHeard(&a, &certain)) {
			s.EndMaintenance(src, a.Agent)
		}
	}
	return regains || r.Contact > c.goneSince || len(c.agents) > 1 || r.Partner == proof.Shared
}

// partnerReturns reports whether the looks show that a server is back, while the replicated state still has it in maintenance.
func (c *completeness) partnerReturns(looks []proof.Look) bool {
	return slices.ContainsFunc(c.agents, func(a Agent) bool { return a.InMaintenance() }) &&
		slices.ContainsFunc(looks, func(l proof.Look) bool { return c.regainsContact(l.Agent, l.Partner) })
}
