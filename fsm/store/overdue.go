package store

import (
	"bytes"
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/leaseevent"
	"github.com/leasehold/leasehold/internal/proof"
)

// A lease ends by the clock only when its source is complete past its expiry: otherwise the client may have renewed it. Until then the lease
// is overdue, for at most the grace time. Readers see that from Entry.GraceUntil at once. Maintain also marks the entry, for two reasons: it
// must not be found due again and again, and subscribers need a change, because their copy of the lease runs out.

// The default and the maximum of the grace time.
const (
	DefaultGrace = 24 * time.Hour
	MaxGrace     = 365 * 24 * time.Hour
)

// markAfter is how long, in milliseconds, Maintain waits for a source's next proof before it marks leases. Agents look once a second, so a lease
// of a working source ends before that, and subscribers get only its end.
const markAfter = 2000

// recheckAfter is how often, in milliseconds, Maintain looks at a lease that is overdue for a reason of its own: it is left out or lost, or its
// second reporter is not complete.
const recheckAfter = 30_000

// overdueLeases is the state of a source's overdue leases. When the source has become complete past the oldest, a walk ends them.
type overdueLeases struct {
	count   uint64       // marked entries; in no snapshot
	oldest  binding.Time // earliest expiry of those that wait for the source's time; 0 if there is none
	walking bool
	at      position
}

// walkAgain begins the walk anew, because the grace time has changed.
func (o *overdueLeases) walkAgain() { o.walking, o.at = o.count > 0, position{} }

// waitsUntil returns the time up to which a source's leases may end by the clock.
func (src *source) waitsUntil() binding.Time {
	switch {
	case src.proof.expected():
		return src.proof.complete
	case src.proof.awaitedSince != 0:
		return 0
	}
	return never
}

// leavesOut reports whether an agent of the source could not send a lease in the prefix.
func (src *source) leavesOut(p netip.Prefix) bool {
	return slices.ContainsFunc(src.proof.agents, func(a agent) bool {
		return a.Runs && !a.inMaintenance() && proof.Overlaps(a.LeftOut, p) && src.proof.provenFor(&a) <= a.Complete.Add(VouchFor) // else it is away, and its partner proves for it
	})
}

// mayHaveRenewed reports whether a source may have renewed the lease e before the time t without the cluster knowing it.
func (s *Store) mayHaveRenewed(src *source, e *entry, t binding.Time) bool {
	a := e.address()
	return src.waitsUntil() < t && !s.provenByPartner(src, e, t) || src.leavesOut(a.prefix())
}

// provenByPartner reports whether a server had its partners' updates up to the time t, and has the IPv6 lease e. A server
// that does not have the lease may not have its subnet either, like another branch of the same hub.
func (s *Store) provenByPartner(src *source, e *entry, t binding.Time) bool {
	c := &src.proof
	if e.ipv4() || slices.ContainsFunc(c.agents, func(a agent) bool { return c.awaited(&a) && a.Complete < t && !a.coverable() }) {
		return false
	}
	proves := func(a agent) bool { return a.Contact >= t }
	for x := range e.reporters {
		if a := s.runningAgent(x.source, x.gen); x.source == src.number && a != nil && proves(*a) && !s.hasDropped(&x, e) {
			return true
		}
	}
	// It had the lease, and has deleted it. An agent that polls may have missed a renewal before that.
	return e.replaced && len(c.agents) == 2 && slices.ContainsFunc(c.agents, func(a agent) bool { return proves(a) && !a.Polls })
}

// noteCut marks the absent agents of an IPv6 pair as apart, unless the record shows that the pair has gone on working. After a cut line, a Kea
// may never get the renewals of that time.
func (s *Store) noteCut(src *source, r *proof.Record) {
	c := &src.proof
	own := c.agent(r.Agent)
	if src.family != binding.IPv6 || own == nil || own.inMaintenance() ||
		r.Partner == proof.Updated && (r.Polls || r.Complete <= own.Complete.Add(VouchFor)) {
		return
	}
	for _, a := range c.agents {
		if a.Agent != r.Agent && a.Partner == proof.Updated && c.awaited(&a) && a.Complete < s.clock-markAfter {
			c.edit(a.Agent).Partner = proof.Apart
		}
	}
}

// keepsLostUntil returns when a missing lease runs out if its client renewed it just before the server lost its data. It returns 0 for any
// other lease.
func (src *source) keepsLostUntil(gen uint8, valid uint32) binding.Time {
	if src.proof.lostAt == 0 || !src.lacks(gen) {
		return 0
	}
	return src.proof.lostAt + binding.Time(valid)*1000
}

// isOverdue reports whether a lease that has run out must be kept.
func (s *Store) isOverdue(e *entry) bool { return s.lacksProof(e, e.expiry()) }

// lacksProof reports whether the lease must be kept past its expiry, unless agents prove that it was not renewed before the time t.
func (s *Store) lacksProof(e *entry, t binding.Time) bool {
	expiry, src := e.expiry(), s.sourceAt(e.source)
	return s.clock < expiry+src.graceTime(s.grace) && (s.mayHaveRenewed(src, e, t) || max(s.clock, expiry) < src.keepsLostUntil(e.gen, e.valid) ||
		e.hasSecond() && !s.clientHasLeft(&e.second, e) && s.mayHaveRenewed(s.sourceAt(e.second.source), e, t))
}

// horizon returns the time up to which Maintain handles the entries that are due.
func (s *Store) horizon() binding.Time {
	t := s.clock
	for _, src := range s.sources {
		if until := src.waitsUntil(); s.grace > 0 && until > s.clock-markAfter {
			t = min(t, until)
		}
	}
	return t
}

// expire ends a lease that has run out, or keeps it as overdue. It reports whether the lease has ended.
func (s *Store) expire(m move) bool {
	old, ok := s.entryAt(m)
	if !ok || old.ended() {
		return false
	}
	if old.presumed() {
		return s.settlePresumed(m, old)
	}
	if !s.isOverdue(&old) || s.isSuperseded(m.place, m.duid, &old) {
		s.finish(m.place, m.duid, &old, binding.Expired)
		s.keepClaims(m.duid, &old, nil)
		s.follow(m.duid, &old)
		return true
	}
	e := old
	e.overdue, e.until = true, clamp48(old.expiry()+s.sourceAt(old.source).graceTime(s.grace))
	if !old.ranOut() {
		s.reportUnseen(leaseevent.Overdue, m.duid, &old, min(cmp.Or(s.unseenSince(&old), never), old.expiry()), never)
	}
	if src := s.sourceAt(old.source); !src.awaits(old.expiry()) {
		e.until = min(e.until, s.clock+recheckAfter)
		if lost := src.keepsLostUntil(old.gen, old.valid); lost > s.clock {
			e.until = min(e.until, lost)
		}
		unknown := e
		unknown.lt, unknown.valid = e.overdueTime(s.clock)
		s.report(leaseevent.Doubt, leaseevent.Overdue, 0, m.duid, &unknown)
	}
	if half := max(binding.Time(e.valid)*500, 1000); !e.ipv4() { // subscribers get a whole lifetime, and again after half of it
		if !old.overdue || markTime(old.mark)+half <= s.clock {
			e.mark = s.nextMark(m.place)
		}
		e.until = min(e.until, markTime(e.mark)+half)
	}
	s.restate(m.place, m.duid, old, &e, true)
	return false
}

// awaits records that an overdue lease with this expiry may end when the source is complete past it. It returns false if the source is.
func (src *source) awaits(expiry binding.Time) bool {
	if src.waitsUntil() >= expiry {
		return false
	}
	src.proof.overdue.oldest = min(cmp.Or(src.proof.overdue.oldest, never), expiry)
	return true
}

// endOverdue continues the walk that ends a source's overdue leases, or begins it if some can end. It returns how much of limit it used.
func (s *Store) endOverdue(src *source, limit int, c *Counts) int {
	o := &src.proof.overdue
	switch {
	case o.count == 0:
		*o = overdueLeases{}
		return 0
	case !o.walking && (o.oldest == 0 || src.waitsUntil() < o.oldest):
		return 0
	case !o.walking:
		o.oldest = 0
	}
	var due []move
	looked := 0
	o.walking = s.walk(&o.at, func(lh uint64, r record, p packed) bool {
		if looked++; p.overdue() && p.until() > p.expiry() && p.source() == src.number {
			if e := r.unpack(p); !s.isOverdue(&e) || e.until > e.expiry()+src.graceTime(s.grace) || !src.awaits(e.expiry()) && e.until > s.clock+recheckAfter {
				due = append(due, move{lh, bytes.Clone(r.duid()), e.order()})
			}
		}
		return len(due) < limit && looked < limit*sweepShare
	})
	for _, m := range due {
		if s.expire(m) {
			c.Expired++
		}
	}
	if !o.walking {
		o.at = position{}
	}
	return max(len(due), looked/sweepShare)
}

// SetGrace sets how long an overdue lease is kept, from 0 to MaxGrace. It is used from format level 10 on.
func (s *Store) SetGrace(index uint64, clock binding.Time, grace time.Duration) {
	s.begin(index, clock)
	defer s.mu.Unlock()
	s.grace = binding.Time(grace.Milliseconds())
	for _, src := range s.sources { // the walk applies a shorter time to the leases that are overdue already
		src.proof.overdue.walkAgain()
	}
}

// waiting is what a reader needs of one source to set Entry.GraceUntil.
type waiting struct {
	until     binding.Time // see waitsUntil
	leavesOut bool         // whether an agent has left out any lease
}

// waitingSources returns the value of state.waiting.
func (s *Store) waitingSources() []waiting {
	if !slices.ContainsFunc(s.sources, func(src *source) bool { return src.graceTime(s.grace) > 0 && src.waitsUntil() != never }) {
		return nil
	}
	out := make([]waiting, len(s.sources))
	for i, src := range s.sources {
		out[i] = waiting{src.waitsUntil(), slices.ContainsFunc(src.proof.agents, func(a agent) bool { return len(a.LeftOut) > 0 })}
	}
	return out
}

// graceUntil returns Entry.GraceUntil for the active entry e, which was read from p.
func (st *state) graceUntil(p packed, e *binding.Entry) binding.Time {
	expiry, ends := binding.Expiry(e.Valid, e.LastTransaction)
	waits := func(number uint16) bool {
		w := &st.waiting[number-1]
		return w.until < expiry || w.leavesOut && st.resyncs[number-1].leavesOut(e.Prefix)
	}
	if ends && (waits(e.Source) || p.hasSecond() && waits(p.secondSource())) {
		return expiry + st.resyncs[e.Source-1].graceTime(st.grace)
	}
	if lost := st.resyncs[e.Source-1].keepsLostUntil(p.gen(), e.Valid); ends && lost > expiry {
		return min(lost, expiry+st.grace)
	}
	return 0
}
