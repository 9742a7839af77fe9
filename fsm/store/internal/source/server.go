package source

import (
	"cmp"
	"slices"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/copies"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/internal/proof"
)

// This file prepares the input for package copies: what is known about each server, and what resyncs have shown about the leases of each generation.

// sourceList is a Set or a View.
type sourceList interface {
	find(number uint16) *Source
}

func (s *Set) find(number uint16) *Source {
	if number == 0 || int(number) > len(s.All) {
		return nil
	}
	return s.At(number)
}

func (v *View) find(number uint16) *Source {
	if number == 0 || int(number) > len(v.sources) {
		return nil
	}
	return v.At(number)
}

// Servers caches one description of each DHCP server. The results of its methods are valid until Reset is called.
type Servers struct {
	sources sourceList
	known   []*copies.Server // Named reuses the elements between the slice's length and its capacity
	origins []Origin
}

// Origin is the server that has sent the leases of a generation.
type Origin struct {
	Server *copies.Server
	copies.Origin
	IsLost   bool // a later resync did not list these leases, and the server may have lost them
	IsUnseen bool // like IsLost, but true only if there is no sign that the server's data went back to an older state
}

// Servers returns an empty cache for the servers of all sources. Call its Reset method after each change of a source.
func (s *Set) Servers() Servers { return Servers{sources: s} }

// Servers returns an empty cache for the servers of the view's sources.
func (v *View) Servers() Servers { return Servers{sources: v} }

// Reset forgets all descriptions.
func (c *Servers) Reset() { c.known, c.origins = c.known[:0], c.origins[:0] }

// ForgetOrigins clears the cached results of the method Of. Call it after the meaning of a generation number has changed.
func (c *Servers) ForgetOrigins() { c.origins = c.origins[:0] }

// Named returns the server of the given agent, in the source with the given number. It returns nil if there is no such source. All commands and unknown
// feeders of a source are treated as one server.
func (c *Servers) Named(number uint16, agent []byte) *copies.Server {
	for _, s := range c.known {
		if s.Source == number && s.Agent == string(agent) {
			return s
		}
	}
	src := c.sources.find(number)
	if src == nil {
		return nil
	}
	i := slices.IndexFunc(src.Proof.agents, func(a Agent) bool { return a.Agent != "" && a.Agent == string(agent) })
	if i < 0 && len(agent) > 0 {
		return c.Named(number, nil)
	}
	c.known = slices.Grow(c.known, 1)[:len(c.known)+1]
	s := &c.known[len(c.known)-1]
	if *s == nil {
		*s = new(copies.Server)
	}
	if **s = src.describe(); i >= 0 {
		src.describeAgent(*s, &src.Proof.agents[i])
	}
	return *s
}

func (src *Source) describe() copies.Server {
	s := copies.Server{Source: src.Number, SourceName: src.Name, Complete: src.ProvenUntil(), PartnersLooked: record.Never}
	for i := range src.Proof.agents {
		s.Apart = max(s.Apart, src.Proof.agents[i].apartUntil)
	}
	return s
}

func (src *Source) describeAgent(s *copies.Server, a *Agent) {
	if s.Agent, s.Runs = a.Agent, a.Runs; !a.Runs {
		return
	}
	s.Maintenance, s.Database, s.Looked = a.maintenance, a.Database, src.Proof.provenFor(a)
	s.WentBack, s.WentBackTo = a.wentBackAt, a.wentBackTo
	if a.hadUpdates {
		s.AloneFrom, s.AloneTo = a.contactLost, a.apartUntil
	}
	if s.Looked == 0 { // provenFor returns 0 if the server is cut off from a partner that has no agent
		s.Looked = a.Complete
	}
	s.IsOnlyWitness = len(src.Proof.agents) == 1 && !src.Proof.partnerGone
	worksAlone := func(a *Agent) bool { return a.Complete != 0 && a.Partner == proof.None }
	for i := range src.Proof.agents {
		b := &src.Proof.agents[i]
		if b.Runs && !b.InMaintenance() && !a.ReadsDataOf(b) && !worksAlone(a) && !worksAlone(b) {
			s.HasPartner, s.PartnersLooked = true, min(s.PartnersLooked, src.Proof.provenFor(b))
		}
	}
}

// Of returns the origin of the leases that have the generation gen, in the source with the given number.
func (c *Servers) Of(number uint16, gen uint8) Origin {
	for i := range c.origins {
		if o := &c.origins[i]; o.Generation == gen && o.Server.Source == number {
			return *o
		}
	}
	src := c.sources.find(number)
	o := Origin{Server: c.Named(number, []byte(src.singleAgentOf(gen))), Generation: gen, IsListed: true}
	if of := src.resyncOf(gen); of != nil {
		o.Memory, o.Session, o.Began, o.IsLost = of.memory(), sessionOf(of.Epoch), of.began, of.lost
		o.IsUnseen = of.lost && o.Server.Runs && o.Server.WentBack <= of.began
	}
	c.origins = append(c.origins, o)
	return o
}

// memory returns the Memory of a resync in 32 bits. If the resync has no Memory, the epoch of its session is used.
func (x *resync) memory() uint32 { return sessionOf(cmp.Or(x.Memory, x.Epoch)) }

// Reporter describes the reporting session in the form that package copies needs.
func (c *Servers) Reporter(by *Reporter) copies.Reporter {
	o := c.Of(by.Number, by.Generation)
	r := copies.Reporter{Server: o.Server, Origin: o.Origin, IsListing: by.IsStillListing()}
	// Before a session's first resync, its server and its Memory are unknown. So the session's number is used as the Memory.
	if r.Session = by.Session; by.awaitsResync {
		r.Memory = by.Session
	}
	return r
}

// NewestOrigin returns the origin of the leases that the agent of the server s reports at present. ok is false if the agent has made no resync.
func (c *Servers) NewestOrigin(s *copies.Server) (o copies.Origin, ok bool) {
	var newest *resync
	src := c.sources.find(s.Source)
	for i := range src.resyncs {
		if x := &src.resyncs[i]; x.Agent == s.Agent && !x.All && (newest == nil || x.began >= newest.began) {
			newest = x
		}
	}
	if newest == nil {
		return o, false
	}
	return c.Of(s.Source, newest.gen).Origin, true
}

// NoteSigns records whether a lease in the agent's resync shows that the server has kept its data, or that the data went back to an older state.
// noteWentBack evaluates these signs at the end of the resync.
func (by *Reporter) NoteSigns(agent string, signs copies.Signs) {
	a, isOlder := by.Proof.agent(agent), signs.Older || signs.Undone
	if a != nil && ((signs.Kept && !a.hasKept) || (isOlder && !a.hasListedOlder)) {
		a = by.Proof.edit(agent)
		a.hasKept, a.hasListedOlder = a.hasKept || signs.Kept, a.hasListedOlder || isOlder
	}
}

// noteWentBack decides, at the end of the resync st, whether the server's data went back to an older state. If the data did not go back, a lease that
// disappeared while the agent was not running was most likely released. Call noteWentBack after setSweepRules.
func (s *Set) noteWentBack(src *Source, st *resync, end ResyncEnd, memoryHidesLoss bool) {
	if src.Proof.agent(st.Agent) == nil {
		return
	}
	a := src.Proof.edit(st.Agent)
	isYoung := end.Dated && s.Clock.Add(-time.Duration(end.DataAge)*time.Second) > a.Complete+record.ExpiryRounding
	wasSeenToLose := slices.ContainsFunc(src.resyncs, func(x resync) bool {
		return x.Epoch == st.Epoch && x.lost && x.began >= a.wentBackAt && src.LeasesByGeneration[x.gen] > 0
	})
	if memoryHidesLoss {
		a.wentBackAt, a.wentBackTo = st.began, 0
	} else if a.hasListedOlder || !a.hasKept || end.Lost || isYoung || wasSeenToLose {
		a.wentBackAt, a.wentBackTo = st.began, st.memory()
	}
	a.hasKept, a.hasListedOlder = false, false
}

// NoteUndoneLease checks whether the IPv4 lease e shows that the server was restored from a backup. The sign is that a restarted agent lists e, although
// the agent has reported the end of e before. isAtPartner is true if another server still has a copy of e.
func (s *Set) NoteUndoneLease(by *Reporter, e *record.Entry, isAtPartner bool) {
	st := by.Resync
	if e.IPv4() && st != nil && st.Open && by.hasRestarted(st) && e.Expiry() > s.Clock && !isAtPartner && !s.mayHaveUnknownCopy(by.Source, e) {
		by.Proof.wentBack = true
	}
}

// DoubtUntil puts an IPv4 source in doubt until the given time, but at most for a day. Call it when the store has no room for a lease, and pass that
// lease's expiry.
func (s *Set) DoubtUntil(src *Source, until binding.Time) {
	src.Trust.LostUntil = max(src.Trust.LostUntil, min(until, s.Clock+record.KeepEarlyEndFor))
	s.makeDoubtFirm(src)
}

// AskForResyncs makes the leader ask each agent for a resync.
func (s *Set) AskForResyncs() {
	for _, src := range s.All {
		for _, a := range src.Proof.agents {
			src.Proof.edit(a.Agent).needsResync = a.Runs && !a.InMaintenance()
		}
	}
}
