package source

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/internal/proof"
)

// This file says whether a source may have renewed a lease without the cluster's knowledge. Package rules keeps such a lease as overdue.

// The limits of the grace time, which is how long an overdue lease is kept.
const (
	MaxGrace     = 365 * 24 * time.Hour // the longest finite grace time
	EndlessGrace = 100 * MaxGrace       // means no limit; this is the default
	formerGrace  = 24 * time.Hour       // the default below format level 15
)

// MarkAfter is how long, in milliseconds, a tick waits for a source's next proof before it marks leases. Agents look once a second, so a lease
// of a working source ends before that, and subscribers get only its end.
const MarkAfter = 2000

// OverdueLeases is the state of a source's overdue leases. When the source has become complete past the oldest, a walk ends them.
type OverdueLeases struct {
	Oldest  binding.Time // earliest expiry of those that wait for the source's time; 0 if there is none
	Walking bool
	At      record.EntryKey
}

// walkAgain begins the walk over the source's overdue leases anew, because their grace time has changed.
func (src *Source) walkAgain() {
	src.Proof.Overdue.Walking, src.Proof.Overdue.At = src.Overdue > 0, record.EntryKey{}
}

// Patrol is how far the rules have come in their walk over all leases that lack proof. Snapshots keep it among the data of the sources.
type Patrol struct {
	At   record.EntryKey // the zero value between two rounds
	Next binding.Time    // when the next round may begin
}

// UnderWay reports whether a round has begun and not ended.
func (p *Patrol) UnderWay() bool { return p.At.Place != 0 }

// ProvenUntil returns the time up to which a source's leases may end by the clock.
func (src *Source) ProvenUntil() binding.Time {
	switch {
	case src.Proof.expected():
		return src.Proof.complete
	case src.Proof.awaitedSince != 0:
		return 0
	}
	return record.Never
}

// LeavesOut reports whether an agent of the source could not send a lease in the prefix.
func (src *Source) LeavesOut(p netip.Prefix) bool {
	return slices.ContainsFunc(src.Proof.agents, func(a Agent) bool {
		return a.Runs && !a.InMaintenance() && proof.Overlaps(a.LeftOut, p) && src.Proof.provenFor(&a) <= a.Complete.Add(VouchFor) // else it is away, and its partner proves for it
	})
}

// MayHaveRenewed reports whether a source may have renewed the lease e before the time t without the cluster knowing it.
func (s *Set) MayHaveRenewed(src *Source, e *record.Entry, t binding.Time) bool {
	a := e.Address()
	return src.ProvenUntil() < t && !s.provenByPartner(src, e, t) || src.LeavesOut(a.Prefix())
}

// provenByPartner reports whether one server of the source proves that its partners have not renewed the IPv6 lease e before the time t. That server
// must have received their updates up to t. It must also have had the lease itself: otherwise it may not serve that subnet, and would get no updates
// for it.
func (s *Set) provenByPartner(src *Source, e *record.Entry, t binding.Time) bool {
	c := &src.Proof
	if e.IPv4() || slices.ContainsFunc(c.agents, func(a Agent) bool { return c.awaited(&a) && a.Complete < t && !a.coverable() }) {
		return false
	}
	proves := func(a Agent) bool { return a.Contact >= t }
	for x := range e.Claims {
		if a := s.RunningAgent(x.Source, x.Generation); x.Source == src.Number && a != nil && proves(*a) && !s.HasDropped(&x, e) {
			return true
		}
	}
	// It had the lease, and has deleted it. An agent that polls may have missed a renewal before that.
	return e.Replaced && len(c.agents) == 2 && slices.ContainsFunc(c.agents, func(a Agent) bool { return proves(a) && !a.Polls })
}

// noteCut sets the partner state of an IPv6 source's absent agents to Apart, unless the look r shows that the pair has worked without a break. A Kea
// server may never receive the renewals that its partner granted while their connection was down.
func (s *Set) noteCut(src *Source, r *proof.Record) {
	c := &src.Proof
	own := c.agent(r.Agent)
	if src.Family != binding.IPv6 || own == nil || own.InMaintenance() {
		return
	}
	if r.Partner == proof.Updated && (r.Polls || r.Complete <= own.Complete.Add(VouchFor)) {
		return // the agent has seen the pair work without a break
	}
	for _, a := range c.agents {
		if a.Agent != r.Agent && a.Partner == proof.Updated && c.awaited(&a) && a.Complete < s.Clock-MarkAfter {
			c.edit(a.Agent).Partner = proof.Apart
			c.edit(a.Agent).copiedUntil = a.Contact
		}
	}
}

// KeepsLostUntil returns when a lease would run out if its client had renewed it just before the server lost its data. This applies to missing
// leases, and to leases whose last known transaction is older than the loss. For any other lease it returns 0.
func (src *Source) KeepsLostUntil(gen uint8, transaction binding.Time, valid uint32) binding.Time {
	if src.Proof.lostAt == 0 || (!src.Lacks(gen) && transaction >= src.Proof.lostAt) {
		return 0
	}
	return src.Proof.lostAt + binding.Time(valid)*1000
}

// AwaitProofPast notes that an overdue lease waits until the source is complete past expiry. It returns false if the source is already
// complete that far.
func (src *Source) AwaitProofPast(expiry binding.Time) bool {
	if src.ProvenUntil() >= expiry {
		return false
	}
	src.Proof.Overdue.Oldest = min(cmp.Or(src.Proof.Overdue.Oldest, record.Never), expiry)
	return true
}

// SetGrace sets how long an overdue lease is kept.
func (s *Set) SetGrace(grace time.Duration) {
	s.Grace = binding.Time(grace.Milliseconds())
	for _, src := range s.All { // the walk applies a shorter time to the leases that are overdue already
		src.walkAgain()
	}
}

// LiftGrace makes the grace time endless if it has the default value of format level 14. Any other value is an operator's choice, and stays.
func (s *Set) LiftGrace() {
	if s.Grace == binding.Time(formerGrace.Milliseconds()) {
		s.SetGrace(EndlessGrace)
	}
}

// waiting is what a reader needs of one source to set Entry.GraceUntil.
type waiting struct {
	until     binding.Time // see ProvenUntil
	leavesOut bool         // whether an agent has left out any lease
}

// waitingSources returns, for each source, what readers need to compute Entry.GraceUntil. It returns nil if no lease can be overdue.
func (s *Set) waitingSources() []waiting {
	mayBeOverdue := func(src *Source) bool {
		hasLost := src.Proof.lostAt != 0
		return (s.Grace > 0 || src.Proof.awaitedSince != 0) && (hasLost || src.ProvenUntil() != record.Never)
	}
	if !slices.ContainsFunc(s.All, mayBeOverdue) {
		return nil
	}
	out := make([]waiting, len(s.All))
	for i, src := range s.All {
		out[i] = waiting{src.ProvenUntil(), slices.ContainsFunc(src.Proof.agents, func(a Agent) bool { return len(a.LeftOut) > 0 })}
	}
	return out
}

// GraceUntil returns Entry.GraceUntil for the active entry e, which was read from p.
func (v *View) GraceUntil(p record.Packed, e *binding.Entry) binding.Time {
	expiry, ends := binding.Expiry(e.Valid, e.LastTransaction)
	waits := func(number uint16) bool {
		w := &v.waiting[number-1]
		return w.until < expiry || w.leavesOut && v.sources[number-1].LeavesOut(e.Prefix)
	}
	if ends && (waits(e.Source) || p.HasOtherClaims() && waits(p.FirstClaimSource())) {
		return v.sources[e.Source-1].GraceEnd(expiry, v.Grace)
	}
	if lost := v.sources[e.Source-1].KeepsLostUntil(p.Generation(), e.LastTransaction, e.Valid); ends && lost > expiry {
		graceEnd := max(expiry, v.sources[e.Source-1].Proof.graceBegan) + v.Grace
		// No recent look shows whether the client has renewed the lease since the loss. So the lease stays for the whole grace time.
		if v.waiting[e.Source-1].until < min(lost, v.Clock-MarkAfter) {
			return graceEnd
		}
		return min(lost, graceEnd)
	}
	return 0
}
