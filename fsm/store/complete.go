package store

import (
	"cmp"
	"slices"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/proof"
)

// From format level 10 on, each source is known to be complete up to a time: each of its agents began a look at its server at that time or
// later, and everything that these looks found is applied. This file keeps that time. overdue.go uses it to end leases, and judge.go decides
// about negative answers.

// maxAgents is how many agents of one source the store knows. One more replaces the agent with the oldest proof.
const maxAgents = 16

// The kinds of feeder, by the lowest 16 bits of their epochs. They repeat proto/ingest/v1, which this package must not import.
func ofAgent(epoch uint64) bool   { return uint16(epoch) == 0xfffe }
func ofCommand(epoch uint64) bool { return uint16(epoch) == 0xffff }

// completeness is what the store knows about how complete one source is.
type completeness struct {
	agents      []agent      // sorted by name; replaced, never changed, while a view may have them
	complete    binding.Time // never goes back
	resynced    bool         // whether the source has begun a resync since it was last forgotten
	pushed      bool         // whether a command has pushed all its leases, and no agent has come since
	partnerGone bool         // whether the operator has declared that a server which is apart has no partner to wait for
	goneSince   binding.Time // when the operator declared that; from format level 11 on
	wentBack    bool         // whether a resync had an older version of a lease, and none has ended since: an agent may begin several
	lostAt      binding.Time // when the last loss of a DHCPv6 server was found: see keepsLostUntil
	suspicion   suspicion
	overdue     overdueLeases

	awaitedSince binding.Time // see Store.Await; 0 if the source is not awaited
}

// agent is a feeder that is expected to prove that its server's leases are complete.
type agent struct {
	proof.Record
	linked  bool // whether it has defined IPv4 links under its name. Otherwise any address of the source may be its server's
	renamed bool // whether another agent may have taken its place: see replaceAgents

	// From format level 11 on:
	host        string       // see Statement.Host
	maintenance binding.Time // since when its server is in maintenance; 0 if it is not
	returned    binding.Time // when its last maintenance ended
	untracked   untracked
	needsResync bool
	hadUpdates  bool // whether its server has ever worked in a pair. A backup server of Kea never does
}

// informed reports whether the agent's server got the leases of its partners at the last look.
func (a *agent) informed() bool { return a.Partner.Covers() || a.Partner == proof.Updated }

// readsDataOf reports whether b is the same agent, or reads the same database. b may be nil.
func (a *agent) readsDataOf(b *agent) bool {
	return a == b || b != nil && a.Database != 0 && a.Database == b.Database
}

// coveredBy reports whether the look of another agent, with these values, also counts for this agent's server.
func (a *agent) coveredBy(p proof.Partner, database uint64) bool {
	unnamed := database == 0 || a.Database == 0 && a.Partner.Covers() // agents of 0.4.0 and older do not say, and are believed
	return a.coverable() && p.Covers() && (unnamed || database == a.Database)
}

// coverable reports whether a partner's proof may count for this agent's server. It does not if that server works alone. Nor if it was apart
// at the agent's last look: when the line is back, late updates can overwrite the leases of that time, and only its own file shows that.
func (a *agent) coverable() bool { return a.informed() || a.Complete == 0 }

func (c *completeness) agent(name string) *agent {
	if i := slices.IndexFunc(c.agents, func(a agent) bool { return a.Agent == name }); i >= 0 {
		return &c.agents[i]
	}
	return nil
}

// edit returns the agent with this name, ready to be changed. It adds the agent if it is new.
func (c *completeness) edit(name string) *agent {
	c.agents = slices.Clone(c.agents)
	if a := c.agent(name); a != nil {
		return a
	}
	if len(c.agents) == maxAgents {
		c.remove(slices.MinFunc(c.agents, func(x, y agent) int { return cmp.Compare(x.Complete, y.Complete) }).Agent)
	}
	c.agents = append(c.agents, agent{Record: proof.Record{Agent: name}})
	slices.SortFunc(c.agents, func(x, y agent) int { return cmp.Compare(x.Agent, y.Agent) })
	return c.agent(name)
}

func (c *completeness) remove(name string) {
	c.agents = slices.DeleteFunc(slices.Clone(c.agents), func(a agent) bool { return a.Agent == name })
}

// expected reports whether the source has an agent that leases wait for.
func (c *completeness) expected() bool {
	return slices.ContainsFunc(c.agents, func(a agent) bool { return a.Runs && !a.inMaintenance() })
}

// lacksPartner reports whether a proof with this value is incomplete because nobody looks at the server's partner.
func (c *completeness) lacksPartner(p proof.Partner) bool {
	n := 0
	for i := range c.agents {
		if c.awaited(&c.agents[i]) || c.agents[i].inMaintenance() {
			n++
		}
	}
	return p == proof.Apart && n == 1 && !c.partnerGone
}

// provenFor returns up to which time the leases of a's server are complete: by its own proof, or by that of a partner that has them.
func (c *completeness) provenFor(a *agent) binding.Time {
	if c.lacksPartner(a.Partner) {
		return 0
	}
	t := a.Complete
	for i := range c.agents {
		if other := &c.agents[i]; a.coveredBy(other.Partner, other.Database) {
			t = max(t, other.Complete)
		}
	}
	return t
}

// overtaken reports whether a server of a pair reports an older version of the active lease old, or the expiry of one. After a cut line, Kea
// stores a late update from its partner over a newer lease. The client still uses the newer one.
func (src *source) overtaken(old *entry, at binding.Time, expiry bool) bool {
	if len(src.proof.agents) < 2 || old.ended() || src.speaker != nil && src.speaker.All {
		return false
	}
	return at <= old.lt-halfSecond || expiry && at < old.expiry()-halfSecond
}

// awaited reports whether the source's time waits for an agent. A program that is no agent counts only if the source has no agent.
func (c *completeness) awaited(a *agent) bool { return !a.inMaintenance() && (a.Runs || !c.expected()) }

// advance moves the time up to which the source is complete to that of its slowest agent.
func (src *source) advance() {
	c, t := &src.proof, never
	for i := range c.agents {
		if c.awaited(&c.agents[i]) {
			t = min(t, c.provenFor(&c.agents[i]))
		}
	}
	if t != never && t > c.complete {
		c.complete = t
		if src.family == binding.IPv4 && src.lastResync > 0 { // for programs that use View.Vacancy
			src.trust.vouched = t.Add(VouchFor)
		}
	}
}

// expect records the feeder that begins a resync.
func (c *completeness) expect(st *Statement) {
	c.resynced = true
	if !st.Once && !ofCommand(st.Epoch) {
		c.pushed, c.edit(st.Agent).Runs = false, ofAgent(st.Epoch)
	}
}

// beginProofs takes the sources over from the format level before. Of their agents it knows only the one that made the newest resync: the
// other names may be those of machines that are gone. An agent that still runs becomes known by its first proof.
func (s *Store) beginProofs() {
	s.proves, s.grace = true, binding.Time(DefaultGrace.Milliseconds())
	for _, src := range s.sources {
		c, forgotten := &src.proof, !s.hasFamily(src) && src.trust.vouched == 0 && !src.resyncing
		for _, st := range slices.SortedStableFunc(slices.Values(src.statements), func(x, y statement) int { return cmp.Compare(x.began, y.began) }) {
			switch {
			case forgotten || st.Agent == severalAgents:
			case st.Once:
				c.agents, c.resynced, c.pushed = nil, true, st.All
			case !ofCommand(st.Epoch):
				c.agents = nil
				c.expect(&st.Statement)
			}
		}
	}
}

// Complete records the newest looks of agents. It is used from format level 10 on.
func (s *Store) Complete(index uint64, clock binding.Time, records []proof.Record) {
	s.begin(index, clock)
	defer s.mu.Unlock()
	for _, r := range records {
		if r.Source == 0 || int(r.Source) > len(s.sources) {
			continue
		}
		if src := s.sourceAt(r.Source); src.proof.resynced || src.bindings > 0 && !src.sweeping { // else it was forgotten during the look
			s.record(src, r)
		}
	}
	s.removeLinksAtOnce()
	for _, src := range s.sources {
		if src.advance(); !src.resyncing { // a file that is copied back may come without a resync
			src.reviewLoss()
		}
	}
	s.contests.prune(s.clock)
	s.reportProofs()
}

func (s *Store) record(src *source, r proof.Record) {
	c := &src.proof
	s.replaceAgents(src, &r)
	partnerIsBack := r.Partner == proof.Shared
	if s.pairs {
		partnerIsBack = s.noteContact(src, &r)
		s.noteCut(src, &r)
		c.notePartnerDown(&r)
	}
	returns := s.pairs && c.agent(r.Agent) == nil && r.Runs && src.hasResyncOf(r.Agent) // it was taken for replaced, so its claims are gone
	a := c.edit(r.Agent)
	a.needsResync, r.Replaces, r.Contact = a.needsResync || returns, "", min(r.Contact, s.clock)
	r.Source, r.Sole, r.Runs, r.Complete = 0, false, r.Runs || a.Runs, max(a.Complete, min(r.Complete, s.clock))
	a.hadUpdates = a.hadUpdates || r.Partner == proof.Updated
	a.Record, a.renamed = r, a.renamed && r.Complete == a.Complete
	c.pushed, c.partnerGone = false, c.partnerGone && !partnerIsBack
}

// forgetAgent stops waiting for an agent, and retires its IPv4 links. keep means that its server's leases are still in use.
func (s *Store) forgetAgent(src *source, name string, keep bool) {
	src.proof.remove(name)
	if name != "" {
		s.contests.removeIf(func(x contest) bool { return (!keep || x.stale) && x.source == src.number && x.agent == name })
		its := func(agent string) bool { return agent == name }
		s.links.BeginSweepOf(src.name, its)
		s.retireLinks(src, its)
	}
}

// forgetProofs applies an operator's Forget to the completeness of a source. If the source had lost leases, Missing is only about those, and
// says nothing about a partner.
func (s *Store) forgetProofs(src *source, what Forget, hadLost bool) {
	c := &src.proof
	switch {
	case what == (Forget{}):
		*c = completeness{overdue: c.overdue}
	case what.Missing:
		if c.suspicion = (suspicion{}); !hadLost && len(c.agents) > 0 && c.lacksPartner(c.agents[0].Partner) {
			s.declarePartnerGone(c)
		}
	case what.Keep && s.pairs && (what.Agent == "" || len(c.agents) == 1 && c.agent(what.Agent) != nil):
		s.retireSource(src)
	case c.agent(what.Agent) != nil:
		if !c.agent(what.Agent).renamed {
			s.declarePartnerGone(c)
		}
		s.forgetAgent(src, what.Agent, what.Keep)
	}
	if what.Agent == "" {
		s.contests.removeIf(func(x contest) bool {
			return x.source == src.number && !(s.pairs && (what.Keep || c.agent(x.agent) != nil))
		})
	}
	src.advance()
}

// linkAgent returns the agent under whose name the current session's links are defined; empty if they are the source's. The servers of an
// IPv4 source may have different pools, and each agent proves only its own.
func (src *source) linkAgent() string {
	st := src.speaker
	if src.family != binding.IPv4 || st == nil || st.All || ofCommand(st.Epoch) || src.proof.agent(st.Agent) == nil {
		return ""
	}
	return st.Agent
}

// sweptBy returns which agents' links a resync replaces: those of its own agent, and those that no known agent has defined.
func (src *source) sweptBy(st *Statement) func(agent string) bool {
	return func(agent string) bool {
		return agent == "" || st.All || agent == st.Agent && !ofCommand(st.Epoch) || src.proof.agent(agent) == nil
	}
}

// defineLink applies a source's definition of a link.
func (s *Store) defineLink(src *source, l *binding.Link) outcome {
	name := src.linkAgent()
	if name == "" {
		return s.rehomed(s.links.Define(src.name, l))
	}
	if !src.proof.agent(name).linked {
		src.proof.edit(name).linked = true
	}
	return min(s.rehomed(s.links.DefineFor(src.name, name, l)), s.rehomed(s.links.Remove(src.name, l.Label))) // changed, if one of them is
}

// removeLink applies a source's removal of a link.
func (s *Store) removeLink(src *source, label string) outcome {
	return min(s.rehomed(s.links.RemoveFor(src.name, src.linkAgent(), label)), s.rehomed(s.links.Remove(src.name, label)))
}

// Completeness returns how complete the leases of a source are. ok is false for an unknown source, and below format level 10.
func (v *View) Completeness(name string) (status proof.Status, ok bool) {
	src := v.sourceNamed(name)
	if src == nil || !v.proves {
		return status, false
	}
	c := &src.proof
	status = proof.Status{Expected: c.expected(), Pushed: c.pushed, Listed: src.counts(), Complete: c.complete, Seen: src.coverage.seen, Overdue: c.overdue.count, LostAt: c.lostAt,
		OverdueElsewhere: src.overdueElsewhere, Contested: v.contests.count(src.number, v.clock)}
	for i := range c.agents {
		a := &c.agents[i]
		status.Agents = append(status.Agents, proof.Agent{Record: a.Record, Host: a.host, MayBeRenamed: a.renamed, Maintenance: a.maintenance, Stale: v.staleAddresses(src, a),
			Untracked: src.family == binding.IPv4 && a.untracked.until > v.clock, NeedsResync: a.needsResync && a.Complete > a.untracked.since})
		if c.awaited(a) && !v.covered(src, a) {
			status.Waits = append(status.Waits, a.Agent)
		}
		status.Alone = c.lacksPartner(a.Partner) && !a.inMaintenance()
	}
	if status.Overdue > 0 {
		status.OverdueUntil = max(v.clock, cmp.Or(c.overdue.oldest, v.clock-v.grace)+v.grace)
	}
	return status, true
}

// covered reports whether another agent of the source has a newer proof that also counts for all pools of a.
func (v *View) covered(src *source, a *agent) bool {
	return slices.ContainsFunc(src.proof.agents, func(other agent) bool {
		return a.coveredBy(other.Partner, other.Database) && other.Complete > a.Complete && v.hasPoolsOf(src, &other, a)
	})
}

// hasPoolsOf reports whether the server of agent b is known to have all pools and subnets of agent a. Retired links may only make it seem so.
func (v *View) hasPoolsOf(src *source, b, a *agent) bool {
	return !b.linked || !src.retiring && v.links.AgentWithin(src.name, a.Agent, b.Agent)
}

// Grace returns how long an overdue lease is kept; 0 below format level 10.
func (v *View) Grace() time.Duration { return time.Duration(v.grace) * time.Millisecond }
