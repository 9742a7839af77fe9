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

// This file tells package copies what is known of each server, and what a resync has shown of the leases of a generation.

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

// Servers is a cache with one description of each server. Its results are valid until Reset.
type Servers struct {
	sources sourceList
	known   []*copies.Server // the elements beyond the slice's length are for reuse
	origins []Origin
}

// Origin is the server that has sent the leases of a generation.
type Origin struct {
	Server *copies.Server
	copies.Origin
	IsLost   bool // a later resync lacks these leases, and the server may have lost them
	IsUnseen bool // like IsLost, but nothing says that the server's data went back
}

// Servers returns the servers of the sources. Call Reset after each change of a source.
func (s *Set) Servers() Servers { return Servers{sources: s} }

// Servers returns the servers of the view.
func (v *View) Servers() Servers { return Servers{sources: v} }

// Reset forgets all descriptions.
func (c *Servers) Reset() { c.known, c.origins = c.known[:0], c.origins[:0] }

// ForgetOrigins must be called after a generation has got a new meaning.
func (c *Servers) ForgetOrigins() { c.origins = c.origins[:0] }

// Named returns the server of an agent; nil if there is no such source. All commands and unknown feeders of a source count as one server.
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
	s.Memory, s.WentBack = a.memory, a.wentBackAt
	if a.hadUpdates {
		s.AloneFrom, s.AloneTo = a.contactLost, a.apartUntil
	}
	if s.Looked == 0 { // its partner has no agent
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

// Of returns the origin of the leases of a generation.
func (c *Servers) Of(number uint16, gen uint8) Origin {
	for i := range c.origins {
		if o := &c.origins[i]; o.Generation == gen && o.Server.Source == number {
			return *o
		}
	}
	src := c.sources.find(number)
	o := Origin{Server: c.Named(number, []byte(src.singleAgentOf(gen))), Generation: gen, IsListed: true}
	if of := src.resyncOf(gen); of != nil {
		o.Memory, o.Session, o.IsLost = of.memory(), sessionOf(of.Epoch), of.lost
		o.IsUnseen = of.lost && o.Server.Runs && o.Server.WentBack <= of.began
	}
	c.origins = append(c.origins, o)
	return o
}

// memory returns the Memory of a resync in 32 bits. If the resync has no Memory, the epoch of its session is used.
func (x *resync) memory() uint32 { return sessionOf(cmp.Or(x.Memory, x.Epoch)) }

// Reporter describes the session "by" for package copies.
func (c *Servers) Reporter(by *Reporter) copies.Reporter {
	o := c.Of(by.Number, by.Generation)
	r := copies.Reporter{Server: o.Server, Origin: o.Origin, IsListing: by.IsStillListing()}
	if r.Session = by.Session; by.awaitsResync { // the session's server and data are not known yet
		r.Memory = by.Session
	}
	return r
}

// NewestOrigin returns the origin of what the agent reports at present; ok is false if it has made no resync.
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

// NoteSigns records what a listed lease has shown of its server's data.
func (by *Reporter) NoteSigns(agent string, signs copies.Signs) {
	a, isOlder := by.Proof.agent(agent), signs.Older || signs.Undone
	if a != nil && ((signs.Kept && !a.hasKept) || (isOlder && !a.hasListedOlder)) {
		a = by.Proof.edit(agent)
		a.hasKept, a.hasListedOlder = a.hasKept || signs.Kept, a.hasListedOlder || isOlder
	}
}

// noteWentBack decides, at the end of the resync st, whether the server's data went back. If the data did not go back, a lease that disappeared
// while the agent was away was most likely released. Call noteWentBack after setSweepRules.
func (s *Set) noteWentBack(src *Source, st *resync, end ResyncEnd) {
	if src.Proof.agent(st.Agent) == nil {
		return
	}
	a := src.Proof.edit(st.Agent)
	isYoung := end.Dated && s.Clock.Add(-time.Duration(end.DataAge)*time.Second) > a.Complete+record.ExpiryRounding
	wasSeenToLose := slices.ContainsFunc(src.resyncs, func(x resync) bool {
		return x.Epoch == st.Epoch && x.lost && x.began >= a.wentBackAt && src.LeasesByGeneration[x.gen] > 0
	})
	if a.hasListedOlder || !a.hasKept || end.Lost || isYoung || wasSeenToLose {
		a.wentBackAt = st.began
	}
	a.memory, a.hasKept, a.hasListedOlder = st.memory(), false, false
}

// NoteUndoneLease checks whether the IPv4 lease e shows a restore. The sign is that a restarted agent lists e, although it has reported the end of e
// before. isAtPartner says that another server has kept a copy.
func (s *Set) NoteUndoneLease(by *Reporter, e *record.Entry, isAtPartner bool) {
	st := by.Resync
	if e.IPv4() && st != nil && st.Open && by.hasRestarted(st) && e.Expiry() > s.Clock && !isAtPartner && !s.mayHaveUnknownCopy(by.Source, e) {
		by.Proof.wentBack = true
	}
}

// DoubtUntil puts an IPv4 source in doubt until the given time, but at most for a day. The store had no room for a lease that runs so long.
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
