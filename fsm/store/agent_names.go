package store

import (
	"slices"

	"github.com/leasehold/leasehold/internal/proof"
)

// An agent has the name of its server if that has one (from format level 11 on), and otherwise that of its host. This file follows an agent
// that gets another name, so that the store does not wait for the old one.

// greetAgent is called when an agent begins a resync. host is as in Statement.
func (s *Store) greetAgent(src *source, name, host string) {
	c := &src.proof
	former := slices.DeleteFunc(slices.Clone(c.agents), func(a agent) bool {
		gainsName, losesName := host != "" && a.host == "" && a.Agent == host, host == "" && a.host != "" && a.host == name
		return a.Agent == name || !gainsName && !losesName
	})
	if known := c.agent(name); host != "" && (known == nil || known.host == "") {
		newHost := known == nil && (len(former) != 1 || former[0].Complete == 0)
		for _, old := range c.agents { // a host without leases may be long gone: up to format level 10 its partner's proof hid that
			if old.host == "" && (newHost || !src.hasLeasesOf(old.Agent)) {
				c.edit(old.Agent).renamed = true
			}
		}
	}
	if len(former) == 1 {
		s.renameAgent(src, former[0], name)
	}
	s.endMaintenance(src, name)
	a := c.edit(name)
	a.host, a.needsResync, a.renamed = host, false, false
}

func (src *source) hasLeasesOf(agent string) bool {
	return slices.ContainsFunc(src.statements, func(x statement) bool { return x.Agent == agent && src.stated[x.gen] > 0 })
}

// renameAgent gives the state and the claims of an agent to its new name. The resync that follows replaces its links.
func (s *Store) renameAgent(src *source, old agent, name string) {
	c := &src.proof
	if c.remove(old.Agent); c.agent(name) == nil {
		a := c.edit(name)
		*a = old
		a.Agent, a.linked = name, false
	}
	src.statements = slices.Clone(src.statements)
	for i := range src.statements {
		if st := &src.statements[i]; st.Agent == old.Agent {
			st.Agent = name
		}
	}
	// The agent proves nothing until the end of the resync, which repeats the leases of these contests.
	s.contests.removeIf(func(x contest) bool { return x.source == src.number && x.agent == old.Agent })
}

// mayReplace notes that the agent of the current resync may be the agent old under a new name, as in a new container.
func (c *completeness) mayReplace(agent, old string) {
	if a, b := c.agent(agent), c.agent(old); a != nil && a.Complete == 0 && b != nil && a != b && !b.renamed {
		c.edit(old).renamed = true
	}
}

// replaceAgents stops waiting for the old names of an agent. In a pair the leader names them. If the server works alone, a name counts as old if
// a new agent has repeated its leases, or it had none, and it has given no proof since. Neither holds if the two have different subnets or pools.
func (s *Store) replaceAgents(src *source, r *proof.Record) {
	alone := func(p proof.Partner) bool { return p == proof.None || p == proof.Assumed }
	for _, old := range src.proof.agents {
		switch needless := r.Sole && alone(r.Partner) && alone(old.Partner) || r.Replaces != "" && r.Replaces == old.Agent; {
		case !old.renamed || old.Agent == r.Agent || !needless:
		case s.links.AgentsApart(src.name, old.Agent, r.Agent, retireLimit):
			src.proof.edit(old.Agent).renamed = false
		default:
			if s.forgetAgent(src, old.Agent, false); s.pairs {
				src.markMissing(old.Agent)
			}
		}
	}
}

// markMissing marks the leases that only the old name of an agent has sent as missing. Those that the agent has deleted under its new name end.
func (src *source) markMissing(agent string) {
	src.statements = slices.Clone(src.statements)
	for i := range src.statements {
		if st := &src.statements[i]; st.Agent == agent && ofAgent(st.Epoch) && src.stated[st.gen] > 0 {
			st.lost = true
			src.beginSweep()
		}
	}
}
