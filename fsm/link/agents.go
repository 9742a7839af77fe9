package link

import (
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/leasehold/leasehold/fsm/binding"
)

// The servers of one IPv4 source may have different pools, so each agent has its own link definitions. The label of an agent's definition ends with
// agentMark, followed by the agent's name.
const agentMark = "\x00"

func labelFor(agent, label string) string {
	if agent == "" {
		return label
	}
	return label + agentMark + agent
}

// split returns the label that the source has sent, and the agent that the definition belongs to; empty if it is the whole source's.
func (d *definition) split() (label, agent string) {
	if i := strings.LastIndex(d.label, agentMark); i >= 0 {
		return d.label[:i], d.label[i+1:]
	}
	return d.label, ""
}

// DefineFor is like Define, but the definition belongs to one agent of the source. The definitions of other agents stay.
func (t *Table) DefineFor(name, agent string, l *binding.Link) Effect {
	own := *l
	own.Label = labelFor(agent, l.Label)
	return t.Define(name, &own)
}

// RemoveFor removes a definition that DefineFor has added.
func (t *Table) RemoveFor(name, agent, label string) Effect {
	return t.Remove(name, labelFor(agent, label))
}

// AgentsApart reports whether two agents of a source both define links, and have no pool or subnet in common. Of each agent it reads only
// the first definitions by label, up to a limit like that of RemoveRetired. If these show nothing in common, the agents count as apart.
func (t *Table) AgentsApart(source, a, b string, limit int) bool {
	x, allOfA := t.firstExtent(source, a, limit)
	y, allOfB := t.firstExtent(source, b, limit)
	common := func(ps, qs []netip.Prefix) bool {
		return slices.ContainsFunc(ps, func(p netip.Prefix) bool { _, found := find(qs, p); return found })
	}
	switch {
	case len(x.subnets) == 0 || len(y.subnets) == 0:
		return false
	case (len(x.pools) > 0 || !allOfA) && (len(y.pools) > 0 || !allOfB): // definitions that were not read may have pools
		return !common(x.pools, y.pools)
	}
	return !common(x.subnets, y.subnets)
}

// firstExtent returns the extent of an agent's first definitions, and whether these are certainly all that it has.
func (t *Table) firstExtent(source, agent string, limit int) (x agentExtent, all bool) {
	s := t.sources[source]
	if s == nil {
		return x, true
	}
	ds, left := t.firstOf(s, limit, func(c *cohort) bool { return c.agent == agent && !c.retired() })
	for _, d := range ds {
		if prefixes := t.links.Prefixes(d.link); prefixes[0].Addr().Is4() {
			x.subnets, x.pools = append(x.subnets, prefixes...), append(x.pools, d.pools...)
		}
	}
	return agentExtent{outermost(x.subnets), outermost(x.pools)}, left > 0
}

// AgentWithin reports whether agent b of a source has every pool and every subnet that agent a has.
func (l *Links) AgentWithin(source, a, b string) bool {
	key := [3]string{source, a, b}
	l.agents.mu.Lock()
	within, known := l.agents.within[key]
	l.agents.mu.Unlock()
	if known {
		return within
	}
	x, y := l.extentOf(source, a), l.extentOf(source, b)
	within = contained(x.pools, y.pools) && contained(x.subnets, y.subnets)
	l.agents.mu.Lock()
	defer l.agents.mu.Unlock()
	l.agents.within[key] = within
	return within
}

// agentCache keeps the results of AgentWithin for one snapshot of the table, because each reads all links.
type agentCache struct {
	mu     sync.Mutex
	within map[[3]string]bool
}

// agentExtent has the subnets and pools of one agent, sorted, without those that lie within another.
type agentExtent struct{ subnets, pools []netip.Prefix }

func (l *Links) extentOf(source, agent string) (x agentExtent) {
	for id := range l.All() {
		for _, server := range l.Servers(id) {
			if server.Source == source && server.Agent == agent {
				x.subnets, x.pools = append(x.subnets, l.Prefixes(id)...), append(x.pools, server.Pools...)
			}
		}
	}
	return agentExtent{outermost(x.subnets), outermost(x.pools)}
}

func outermost(prefixes []netip.Prefix) (out []netip.Prefix) {
	for _, p := range canonical(prefixes, comparePrefixes) {
		if len(out) == 0 || !out[len(out)-1].Overlaps(p) {
			out = append(out, p)
		}
	}
	return out
}

// find searches a result of outermost for a prefix that overlaps p.
func find(list []netip.Prefix, p netip.Prefix) (int, bool) {
	return slices.BinarySearchFunc(list, p, func(x, p netip.Prefix) int {
		if x.Overlaps(p) {
			return 0
		}
		return comparePrefixes(x, p)
	})
}

// contained reports whether each prefix of inner lies within a prefix of outer.
func contained(inner, outer []netip.Prefix) bool {
	return !slices.ContainsFunc(inner, func(p netip.Prefix) bool {
		i, found := find(outer, p)
		return !found || outer[i].Bits() > p.Bits()
	})
}
