package source

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/fsm/link"
	"github.com/leasehold/leasehold/internal/proof"
)

// View is a copy of the sources at one moment. Any number of goroutines may read it.
type View struct {
	Index    uint64
	Clock    binding.Time
	Level    level.Switches
	Links    *link.Links
	Grace    binding.Time
	sources  []Source  // in the order of their numbers
	waiting  []waiting // by source; nil if no lease can be overdue
	watches  []watch
	contests contests
	trusted  trustIndex
}

// Freeze makes v, which must be new, a copy of the sources.
func (s *Set) Freeze(v *View) {
	v.Index, v.Clock, v.Level, v.Links = s.Index, s.Clock, s.Level, s.Links.Snapshot()
	v.Grace, v.waiting, v.contests = s.Grace, s.waitingSources(), s.contests
	s.contests.shared = true
	for _, src := range s.All {
		c := *src
		c.Swept.DUID = slices.Clone(src.Swept.DUID)
		c.Proof.Overdue.At.DUID = slices.Clone(src.Proof.Overdue.At.DUID)
		c.linkless = src.Family == binding.IPv4 && !s.Links.Defines(src.Name)
		c.retiring = s.IsRetiring(src)
		v.sources = append(v.sources, c)
	}
	s.listWatches(v)
}

// At returns the source with this number.
func (v *View) At(number uint16) *Source { return &v.sources[number-1] }

// HasGrace reports whether any lease can be overdue. Only then may GraceUntil be called.
func (v *View) HasGrace() bool { return v.waiting != nil }

// sourceNamed returns the source with this name, or nil.
func (v *View) sourceNamed(name string) *Source { return v.trust().byName[name] }

// Completeness returns how complete the leases of a source are.
// See store.View.Completeness for details.
func (v *View) Completeness(name string, isLeased func(netip.Addr) bool) (status proof.Status, ok bool) {
	src := v.sourceNamed(name)
	if src == nil {
		return status, false
	}
	c := &src.Proof
	status = proof.Status{Expected: c.expected(), Pushed: c.Pushed, Listed: src.mayHaveMore(), Complete: c.complete, Seen: src.Coverage.Seen, Overdue: src.Overdue, LostAt: c.lostAt,
		OverdueElsewhere: src.OverdueElsewhere, Contested: v.contests.count(src.Number, v.Clock), Displaced: v.contests.displacedAddresses(src.Number, v.Clock)}
	for i := range c.agents {
		a := &c.agents[i]
		status.Agents = append(status.Agents, proof.Agent{Record: a.Record, Host: a.host, MayBeRenamed: a.renamed, Maintenance: a.maintenance, Stale: v.staleAddresses(src, a, isLeased),
			Untracked: src.Family == binding.IPv4 && a.untracked.until > v.Clock, NeedsResync: a.needsResync && a.Complete > a.untracked.since})
		if c.awaited(a) && !v.covered(src, a) {
			status.Waits = append(status.Waits, a.Agent)
		}
		status.Alone = c.lacksPartner(a.Partner) && !a.InMaintenance()
	}
	if status.Overdue > 0 {
		status.OverdueUntil = max(v.Clock, cmp.Or(c.Overdue.Oldest, v.Clock-v.Grace)+v.Grace, c.graceBegan+v.Grace)
	}
	return status, true
}

// covered reports whether the source need not wait for the given agent, because another agent has a newer proof that counts for all its pools.
func (v *View) covered(src *Source, a *Agent) bool {
	return slices.ContainsFunc(src.Proof.agents, func(other Agent) bool {
		return a.coveredBy(other.Partner, other.Database) && other.Complete > a.Complete && v.hasPoolsOf(src, &other, a)
	})
}

// hasPoolsOf reports whether the first agent's server has all pools and subnets of the second agent's server. That is assumed if the first agent has
// defined no links. Otherwise it returns false while retired links are being removed, because the links are out of date then.
func (v *View) hasPoolsOf(src *Source, b, a *Agent) bool {
	return !b.linked || !src.retiring && v.Links.AgentWithin(src.Name, a.Agent, b.Agent)
}

// Stating reports whether the source's session with this epoch has a resync in progress.
// See store.View.Stating for details.
func (v *View) Stating(name string, epoch uint64, within time.Duration) bool {
	i := slices.IndexFunc(v.sources, func(x Source) bool { return x.Name == name })
	if i < 0 {
		return false
	}
	src := &v.sources[i]
	st := src.newestResync(epoch)
	return st != nil && st.Open && v.Clock.Sub(st.began) < within
}

// HasBegun reports whether the source's session with this epoch has begun a resync.
func (v *View) HasBegun(name string, epoch uint64) bool {
	return slices.ContainsFunc(v.sources, func(x Source) bool { return x.Name == name && x.newestResync(epoch) != nil })
}

// ResyncMemory returns the Memory of the newest resync of the source's session with this epoch, if that has ended; else 0.
func (v *View) ResyncMemory(name string, epoch uint64) uint64 {
	if src := v.sourceNamed(name); src != nil {
		if st := src.newestResync(epoch); st != nil && !st.Open {
			return st.Memory
		}
	}
	return 0
}

// AgentOfSession returns the name under which the source's session with this epoch has begun a resync; "" if it has begun none.
func (v *View) AgentOfSession(name string, epoch uint64) string {
	if src := v.sourceNamed(name); src != nil && src.newestResync(epoch) != nil {
		return src.newestResync(epoch).Agent
	}
	return ""
}

// Agents returns the agent name of each resync that the store remembers for the source.
// See store.View.Agents for details.
func (v *View) Agents(name string) (agents []string) {
	i := slices.IndexFunc(v.sources, func(x Source) bool { return x.Name == name })
	if i < 0 {
		return nil
	}
	for _, st := range v.sources[i].resyncs {
		if a := v.sources[i].Proof.agent(st.Agent); isAgentEpoch(st.Epoch) && (a == nil || a.InMaintenance()) {
			continue
		}
		if st.Agent != "" && st.Agent != severalAgents && !st.All {
			agents = append(agents, st.Agent)
		}
	}
	return agents
}
