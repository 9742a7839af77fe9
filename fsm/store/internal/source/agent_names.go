package source

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/proof"
)

// An agent is named after its DHCP server, or after its host if the server has no name. This file recognizes an agent whose name has changed, so
// that the store does not wait for the old name.

// greetAgent records the agent that begins a resync, and finds out whether it had another name before. host is ResyncBegin.Host.
func (s *Set) greetAgent(src *Source, name, host string) {
	c := &src.Proof
	former := c.formerNames(name, host)
	if known := c.agent(name); host != "" && (known == nil || known.host == "") {
		newHost := known == nil && (len(former) != 1 || former[0].Complete == 0)
		// This agent is named after its server, and may replace an older agent that is named after a host. Mark each such agent as possibly renamed if this
		// agent's host is new. Also mark an older agent without leases, because its host may have been removed long ago.
		for _, old := range c.agents {
			if old.host == "" && (newHost || !src.hasLeasesOf(old.Agent)) {
				c.edit(old.Agent).renamed = true
			}
		}
	}
	if len(former) == 1 {
		s.renameAgent(src, former[0], name)
	}
	// A new name on a known host may mean that the server was renamed. replaceAgents decides that later.
	if host != "" && c.agent(name) == nil {
		for _, old := range c.agents {
			if old.host == host {
				c.edit(old.Agent).renamed = true
			}
		}
	}
	s.EndMaintenance(src, name)
	if !s.makeRoomForAgent(src, name) {
		return
	}
	a := c.edit(name)
	a.host, a.needsResync, a.renamed = host, false, false
}

// formerNames returns the known agents that this agent may have been, before it changed between the names of its host and of its server.
func (c *completeness) formerNames(name, host string) []Agent {
	return slices.DeleteFunc(slices.Clone(c.agents), func(a Agent) bool {
		gainsName := host != "" && a.host == "" && a.Agent == host
		losesName := host == "" && a.host != "" && a.host == name
		return a.Agent == name || !gainsName && !losesName
	})
}

func (src *Source) hasLeasesOf(agent string) bool {
	return slices.ContainsFunc(src.resyncs, func(x resync) bool { return x.Agent == agent && src.LeasesByGeneration[x.gen] > 0 })
}

// renameAgent gives the state and the claims of an agent to its new name. The resync that follows replaces its links.
func (s *Set) renameAgent(src *Source, old Agent, name string) {
	c := &src.Proof
	c.remove(old.Agent)
	if c.agent(name) == nil {
		a := c.edit(name)
		*a = old
		a.Agent, a.linked = name, false
	}
	src.resyncs = slices.Clone(src.resyncs)
	for i := range src.resyncs {
		if st := &src.resyncs[i]; st.Agent == old.Agent {
			st.Agent = name
		}
	}
	// The agent proves nothing until the end of the resync, which repeats the leases of these contests.
	s.contests.removeIf(func(x contest) bool { return x.source == src.Number && x.agent == old.Agent })
}

// mayReplace marks the known agent "old" as possibly renamed, if "agent" is new. Both names may belong to one agent, for example after a move to a new
// container. An agent that is named after a server of a pair is not marked, because greetAgent recognizes such an agent by its host.
func (c *completeness) mayReplace(agent, old string) {
	a, b := c.agent(agent), c.agent(old)
	isNew := a != nil && a.Complete == 0
	if !isNew || b == nil || a == b || b.renamed {
		return
	}
	if namedInPair := b.host != "" && b.Partner != proof.None; !namedInPair {
		c.edit(old).renamed = true
	}
}

// replaceAgents forgets the former names of the agent that made the look r, so that the source no longer waits for them. Only a name with the
// renamed flag can be a former name. If the server works alone, every such name is one. In a pair, the leader chooses it (r.Replaces). A name with
// other subnets or pools belongs to another server, and stays.
func (s *Set) replaceAgents(src *Source, r *proof.Record) {
	alone := func(p proof.Partner) bool { return p == proof.None || p == proof.Assumed }
	for _, old := range src.Proof.agents {
		worksAlone := r.Sole && alone(r.Partner) && alone(old.Partner)
		namedByLeader := r.Replaces != "" && r.Replaces == old.Agent
		switch {
		case !old.renamed || old.Agent == r.Agent || !worksAlone && !namedByLeader:
		case s.Links.AgentsApart(src.Name, old.Agent, r.Agent, RetireLimit):
			src.Proof.edit(old.Agent).renamed = false
		default:
			s.forgetAgent(src, old.Agent, false)
			src.markMissing(old.Agent)
		}
	}
}

// dropUnnamed forgets an agent that has no name and has never looked, as soon as a named agent looks. The unnamed agent comes from a resync below format
// level 6, and is the same agent as the named one. IPv4 sources are skipped: they have no such resyncs, and their negative answers must wait for every
// agent.
func (s *Set) dropUnnamed(src *Source, r *proof.Record) {
	if a := src.Proof.agent(""); a != nil && a.Complete == 0 && r.Agent != "" && src.Family != binding.IPv4 {
		src.Proof.remove("")
	}
}

// markMissing marks as missing the leases that were last sent under an agent's former name, and begins a sweep. The sweep ends such a lease if the
// agent has reported its deletion under the new name.
func (src *Source) markMissing(agent string) {
	src.resyncs = slices.Clone(src.resyncs)
	for i := range src.resyncs {
		if st := &src.resyncs[i]; st.Agent == agent && isAgentEpoch(st.Epoch) && src.LeasesByGeneration[st.gen] > 0 {
			st.lost = true
			src.beginSweep()
		}
	}
}
