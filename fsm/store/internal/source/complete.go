package source

import (
	"cmp"
	"slices"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/internal/proof"
)

// Each source is known to be complete up to some time. This means that each agent began a look (a check of its server for changes) at that time or later, and
// that everything these looks found is applied. This file maintains that time. Package rules uses the time to end leases. Negative answers are decided in
// judge.go.

// The lowest 16 bits of an epoch show the kind of feeder. The values are copied from proto/ingest/v1, which this package must not import.
func isAgentEpoch(epoch uint64) bool { return uint16(epoch) == 0xfffe }

func isCommandEpoch(epoch uint64) bool { return uint16(epoch) == 0xffff }

// completeness is what the store knows about how complete one source is.
type completeness struct {
	agents      []Agent      // sorted by name; replaced, never changed, while a view may have them
	complete    binding.Time // the source is complete up to this time, which never decreases
	resynced    bool         // whether the source has begun a resync since it was last forgotten
	Pushed      bool         // whether a command has pushed all its leases, and no agent has come since
	partnerGone bool         // whether an operator has said not to wait for a partner server that has no agent
	goneSince   binding.Time // when the operator set partnerGone
	wentBack    bool         // whether a resync had an older version of a lease; stays set over aborted resyncs, until one ends
	lostAt      binding.Time // when the last loss of a DHCPv6 server was found: see KeepsLostUntil
	suspicion   suspicion
	Overdue     OverdueLeases

	awaitedSince binding.Time // see Set.Await; 0 if the source is not awaited
	graceBegan   binding.Time // when the grace time was last restarted, which happens at the end of a long outage: see Set.Await
	watchedAt    binding.Time // when an agent last reported that it watches this IPv6 source: see noteWatch
}

// Agent is a feeder that is expected to prove that its server's leases are complete.
type Agent struct {
	proof.Record
	linked  bool // whether it has defined IPv4 links under its name. Otherwise any address of the source may be its server's
	renamed bool // whether another agent may have taken its place: see replaceAgents

	host        string       // see ResyncBegin.Host
	maintenance binding.Time // since when its server is in maintenance; 0 if it is not
	Returned    binding.Time // when its last maintenance ended
	untracked   untracked
	needsResync bool
	hadUpdates  bool // whether its server has ever worked in a pair. A backup server of Kea never does

	contactLost binding.Time // the time of the agent's first look after its server last lost contact with a partner
	copiedUntil binding.Time // the value of Contact before that loss of contact: up to this time, the server received its partner's leases
	witnessOf   uint64       // if this agent looks while its server has this Memory, the source's doubt may end: see witness.go
	dataSince   binding.Time // since when the agent's IPv4 resyncs have had the same Memory; 0 if unknown
	wentBack    bool         // whether the agent's newest resync listed older versions of leases, which the partner's resync must still judge
	unwrittenIn uint64       // the epoch of the session that reported that the server does not write its lease file: see noteUnwritten

	// The following fields are used from format level 15 on.
	apartUntil     binding.Time // the time of the last look at which the server had no contact with its partner
	wentBackAt     binding.Time // the start of the last resync that found the server's data reset to an older state: see noteWentBack
	wentBackTo     uint32       // see copies.Server.WentBackTo
	hasKept        bool         // whether the open resync has listed a client that the server had before
	hasListedOlder bool         // whether the open resync has listed older data than the server had before
}

// informed reports whether, at the last look, the agent's server was receiving its partners' leases or had been told that they are down.
func (a *Agent) informed() bool { return a.Partner.Covers() || a.Partner == proof.Updated }

// HasHadCopy reports whether the agent's server got a copy of a lease that its partner had at t, and has kept its data since.
func (a *Agent) HasHadCopy(t binding.Time) bool {
	return a.dataSince != 0 && a.dataSince <= t && t < a.copiedUntil
}

// HasBeenApartSince reports whether the agent's server, as of its last look, had got no lease from its partner since the time t.
func (a *Agent) HasBeenApartSince(t binding.Time) bool {
	return (a.Partner == proof.Apart || a.Partner == proof.Down) && a.copiedUntil != 0 && a.copiedUntil < t
}

// ReadsDataOf reports whether b is the same agent, or reads the same database. b may be nil.
func (a *Agent) ReadsDataOf(b *Agent) bool {
	return a == b || b != nil && a.Database != 0 && a.Database == b.Database
}

// coveredBy reports whether another agent's look also counts for the server of this agent. The arguments are the partner state and the database that
// the other agent reported in its look.
func (a *Agent) coveredBy(p proof.Partner, database uint64) bool {
	unnamed := database == 0 || a.Database == 0 && a.Partner.Covers() // agents of 0.4.0 and older do not say, and are believed
	return a.coverable() && p.Covers() && (unnamed || database == a.Database)
}

// coverable reports whether a partner's look may stand in for this agent's. It may not if this agent's server was last seen without its partner.
// When the two meet again, late updates can overwrite newer leases, and only this server's own lease file shows that.
func (a *Agent) coverable() bool { return a.informed() || a.Complete == 0 }

func (c *completeness) agent(name string) *Agent {
	if i := slices.IndexFunc(c.agents, func(a Agent) bool { return a.Agent == name }); i >= 0 {
		return &c.agents[i]
	}
	return nil
}

// Agent returns the known agent with this name, or nil.
func (src *Source) Agent(name string) *Agent { return src.Proof.agent(name) }

// edit returns the agent with this name, ready to be changed. It adds the agent if it is new: call makeRoomForAgent first.
func (c *completeness) edit(name string) *Agent {
	c.agents = slices.Clone(c.agents)
	if a := c.agent(name); a != nil {
		return a
	}
	c.agents = append(c.agents, Agent{Agent: name})
	slices.SortFunc(c.agents, func(x, y Agent) int { return cmp.Compare(x.Agent, y.Agent) })
	return c.agent(name)
}

func (c *completeness) remove(name string) {
	c.agents = slices.DeleteFunc(slices.Clone(c.agents), func(a Agent) bool { return a.Agent == name })
}

// expected reports whether the source has an agent that must look before leases can expire.
func (c *completeness) expected() bool {
	return slices.ContainsFunc(c.agents, func(a Agent) bool { return a.Runs && !a.InMaintenance() })
}

// lacksPartner reports whether a server with the partner state p is cut off from a partner that has no agent. Its looks are then not enough.
func (c *completeness) lacksPartner(p proof.Partner) bool {
	n := 0
	for i := range c.agents {
		if c.awaited(&c.agents[i]) || c.agents[i].InMaintenance() {
			n++
		}
	}
	return p == proof.Apart && n == 1 && !c.partnerGone
}

// provenFor returns the time up to which the cluster has all leases of the agent's server. It uses the agent's own proof, or a newer one that also
// counts for this server (see coveredBy). It returns 0 if the server is cut off from a partner that has no agent.
func (c *completeness) provenFor(a *Agent) binding.Time {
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

// awaited reports whether the source must wait for this feeder's looks before it is complete. It never waits for a server in maintenance. It waits
// for a feeder that does not run as an agent only if no agent is expected.
func (c *completeness) awaited(a *Agent) bool { return !a.InMaintenance() && (a.Runs || !c.expected()) }

// advance makes the source complete up to the oldest proof of its agents. That time never goes back.
func (s *Set) advance(src *Source) {
	c, t := &src.Proof, record.Never
	for i := range c.agents {
		if c.awaited(&c.agents[i]) {
			t = min(t, c.provenFor(&c.agents[i]))
		}
	}
	if src.Family == binding.IPv6 && (t < c.lastDismissal() || c.hasLooksFarApart()) {
		return
	}
	if t != record.Never && t > c.complete {
		// Clear wentBack when the complete time passes the end of the last resync. The flag was kept only for a partner's resync (see mayHaveLeftTogether).
		if !src.Resyncing && c.complete <= src.LastResync && src.LastResync < t {
			c.wentBack = false
		}
		c.complete = t
		if src.Family == binding.IPv4 && src.LastResync > 0 { // for programs that use View.Vacancy
			src.Trust.Vouched = t.Add(VouchFor)
		}
	}
}

// lastDismissal returns when an operator last said that a server does not count. Its clients may have gone on at another server until then, so
// an earlier look at that one proves nothing.
func (c *completeness) lastDismissal() binding.Time {
	t := c.goneSince
	for i := range c.agents {
		t = max(t, c.agents[i].maintenance)
	}
	return t
}

// longPollPause is after how long an agent that polls counts as away, if its server was apart from its partner.
const longPollPause = 15 * time.Minute

// hasLooksFarApart reports whether one server of a pair was last seen long before the other. The two looks then prove nothing together. A client
// may have renewed at the one that was seen later, and then have gone on at the other. Its lease at the first has run out before the look.
func (c *completeness) hasLooksFarApart() bool {
	var newest binding.Time
	for i := range c.agents {
		if c.awaited(&c.agents[i]) {
			newest = max(newest, c.agents[i].Complete)
		}
	}
	return slices.ContainsFunc(c.agents, func(a Agent) bool {
		isBetweenPolls := a.Polls && (a.informed() || newest < a.Complete.Add(longPollPause))
		return c.awaited(&a) && a.Partner != proof.None && !isBetweenPolls && c.provenFor(&a).Add(VouchFor) < newest
	})
}

// expect records that a resync has begun, and adds its feeder to the source's agents. A feeder that runs only once is not added, because it
// sends no looks.
func (s *Set) expect(src *Source, st *ResyncBegin) {
	c := &src.Proof
	c.resynced = true
	if !st.isOfCommand() && s.makeRoomForAgent(src, st.Agent) {
		c.Pushed, c.edit(st.Agent).Runs = false, isAgentEpoch(st.Epoch)
	}
}

func (s *Set) recordLook(src *Source, r proof.Record) {
	c := &src.Proof
	s.dropUnnamed(src, &r)
	s.replaceAgents(src, &r)
	var contactLost binding.Time // the pair may have met and parted between two looks
	if r.Partner == proof.Apart {
		contactLost, r.Contact = min(r.Contact, s.Clock), 0
		if contactLost == 0 && src.wasLongDown(r.Agent) { // Kea forgets its last contact at a restart
			contactLost = min(r.Complete, s.Clock)
		}
	}
	partnerIsBack := s.noteContact(src, &r)
	s.noteCut(src, &r)
	c.notePartnerDown(&r)
	// An agent "returns" if it was forgotten because another agent seemed to replace it. Its claims were removed at that time, so it needs a resync.
	returns := c.agent(r.Agent) == nil && r.Runs && src.hasResyncOf(r.Agent)
	// If the source has no room for this agent, ignore the look and evict no other agent. Otherwise running agents could evict each other for ever.
	if s.needsRoom(src, r.Agent) {
		return
	}
	a := c.edit(r.Agent)
	a.needsResync, r.Replaces, r.Contact = a.needsResync || returns, "", min(r.Contact, s.Clock)
	isSplit := (r.Partner == proof.Apart || r.Partner == proof.Down) && !r.InContact
	r.Watch, r.Unwritten, r.InContact = proof.NoWatch, 0, false
	r.Source, r.Sole, r.Runs, r.Complete = 0, false, r.Runs || a.Runs, max(a.Complete, min(r.Complete, s.Clock))
	if a.Partner == proof.Updated && r.Partner != proof.Updated {
		// Use the time of this look, and not of the previous look. The previous look may be long ago, for example after an outage of the cluster, and the
		// partner has received the leases that were granted in between.
		a.contactLost = r.Complete
		a.copiedUntil = a.Contact
	}
	a.contactLost = max(a.contactLost, contactLost)
	if s.Level.Facts && isSplit {
		a.apartUntil = r.Complete
	}
	a.hadUpdates = a.hadUpdates || r.Partner == proof.Updated
	a.Record, a.renamed = r, a.renamed && r.Complete == a.Complete
	c.Pushed, c.partnerGone = false, c.partnerGone && !partnerIsBack
	src.hearWitness(a)
}

// followsLog reports whether the agent follows the log of a database, and so misses no change.
func (a *Agent) followsLog() bool { return a.Database != 0 && !a.Polls }

// RecordLooks records the newest looks of agents. It may retire links. Call AdvanceAll next.
func (s *Set) RecordLooks(records []proof.Record) {
	for _, r := range records {
		if r.Source == 0 || int(r.Source) > len(s.All) {
			continue
		}
		src := s.At(r.Source)
		if wasForgotten := !src.Proof.resynced && (src.Leases == 0 || src.Sweeping); wasForgotten {
			continue
		}
		if r.HasLook() || !s.Level.Watches {
			s.recordLook(src, r)
		}
		s.noteWatch(src, r.Agent, r.Watch)
		s.noteUnwritten(src, &r)
	}
}

// AdvanceAll works out up to when each source is complete, after RecordLooks.
func (s *Set) AdvanceAll() {
	for _, src := range s.All {
		s.advance(src)
		if !src.Resyncing { // a file that is copied back may come without a resync
			src.reviewLoss()
		}
	}
	s.contests.prune(s.Clock)
	s.settleDeletedApart()
	s.emitProofs()
}
