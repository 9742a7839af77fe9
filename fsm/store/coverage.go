package store

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/leaseevent"
	"github.com/leasehold/leasehold/internal/proof"
)

// Readers of events need to know two things about a source. That nobody had an address is proven only while all its servers are seen. That a
// client had a lease is proven as soon as one server is seen to have it with the same transaction, however long nobody looked before. So
// events name the time in which a whole source was unseen, and each lease that has changed in such a time. No answer to a relay depends on this.

// coverage is how far a source has been seen. It is in snapshots, so that all nodes report the same events. From format level 11 on.
type coverage struct {
	leaseevent.Coverage
	seen binding.Time // up to when each lease was seen at a server, unless an event has said otherwise; 0: never
	told bool         // whether an event has said that a gap has begun
}

// reportProofs reports how complete each source is, after agents have looked.
func (s *Store) reportProofs() {
	for _, src := range s.sources {
		s.reviewCoverage(src, true)
	}
}

// reviewCoverage brings the coverage of a source up to date, and reports the begin and the end of a gap. If withProof is set, it also reports
// the source's proof.
func (s *Store) reviewCoverage(src *source, withProof bool) {
	c, e := &src.coverage, s.proofOf(src)
	if s.pairs && withProof && e.Prefix.IsValid() {
		c.seen = max(c.seen, src.seenUntil(s.clock))
	}
	if e.Seen = c.seen; withProof || !e.Prefix.IsValid() && c.Proven != 0 { // after the last source is retired, no agent looks
		s.reportOfSource(e)
	}
	if !withProof || len(e.LeftOut) > 0 {
		e.Time = 0
	}
	switch {
	case !s.pairs:
	case !e.Prefix.IsValid():
		if c.told {
			s.reportOfSource(src.unseen(c.Proven, s.clock, "the source no longer counts"))
		}
		*c = coverage{seen: c.seen}
	case c.Proven == 0:
		c.Proven = s.clock
	default:
		if since, endsGap := c.Advance(e.Time, s.clock); endsGap {
			c.told = false
			s.reportOfSource(src.unseen(since, s.clock, ""))
		} else if !c.told && c.InGap(s.clock) {
			c.told = true
			s.reportOfSource(src.unseen(c.Proven, 0, cmp.Or(e.Reason, leaseevent.Away)))
		}
	}
}

func (src *source) unseen(from, until binding.Time, why string) leaseevent.Event {
	return leaseevent.Event{Kind: leaseevent.Unseen, Source: src.name, Seen: from, Until: until, Reason: why}
}

func (s *Store) reportOfSource(e leaseevent.Event) {
	if e.Clock, e.Index = s.clock, s.index; s.events != nil {
		s.events.Add(&e)
	}
}

// reportInterruption reports the resync st, unless the same agent has read the same data until now. A list lacks the leases that have ended.
func (s *Store) reportInterruption(src *source, st *Statement) {
	if last := src.newest(st.Epoch); src.proof.complete > 0 && (last == nil || last.Memory != st.Memory) && !s.isFollowed(src, st) {
		e := s.proofOf(src)
		e.Time, e.LeftOut, e.Reason, e.Seen = 0, nil, leaseevent.Interrupted, src.coverage.seen
		src.coverage.Interrupted = s.pairs
		s.reportOfSource(e)
	}
}

// isFollowed reports whether another agent follows the log of the data that the resync st lists, and is up to date.
func (s *Store) isFollowed(src *source, st *Statement) bool {
	return st.Memory != 0 && slices.ContainsFunc(src.statements, func(x statement) bool {
		a := src.proof.agent(x.Agent)
		return x.Memory == st.Memory && x.Agent != st.Agent && a != nil && a.Database != 0 && !a.Polls && a.Complete >= s.clock-markAfter
	})
}

func (s *Store) proofOf(src *source) leaseevent.Event {
	e := leaseevent.Event{Kind: leaseevent.Proof, Source: src.name}
	if src.proof.resynced || len(src.proof.agents) > 0 || s.links.Defines(src.name) && src.lastResync == 0 { // a retired source keeps its IPv6 links
		if e.Prefix = netip.PrefixFrom(netip.IPv6Unspecified(), 0); src.family == binding.IPv4 {
			e.Prefix = netip.PrefixFrom(netip.IPv4Unspecified(), 0)
		}
		e.Time, e.Reason = src.witnessed(s.clock)
		for i := range src.proof.agents {
			if a := &src.proof.agents[i]; src.proof.isWitness(a) && !a.leavesOutAll() {
				e.LeftOut = append(e.LeftOut, a.LeftOut...)
			}
		}
	}
	return e
}

// isWitness reports whether the history needs the looks of an agent. Of the agents that follow the log of one database, the newest is enough.
func (c *completeness) isWitness(a *agent) bool {
	return c.awaited(a) &&
		!slices.ContainsFunc(c.agents, func(b agent) bool { return a.readsDataOf(&b) && !b.Polls && b.Complete > a.Complete && c.awaited(&b) })
}

func (a *agent) leavesOutAll() bool {
	return slices.ContainsFunc(a.LeftOut, func(p netip.Prefix) bool { return p.Bits() == 0 })
}

// witnessed returns the time at which the store had the leases of all the source's servers, and why it is 0 or old. This is stricter than the
// source's own time: no agent proves for its partner, and all ends must be applied. A pushed list holds until the next one.
func (src *source) witnessed(now binding.Time) (at binding.Time, why string) {
	c := &src.proof
	if at = c.complete; c.pushed {
		at = now
	}
	for i := range c.agents {
		switch a := &c.agents[i]; {
		case !c.isWitness(a):
		case a.Partner == proof.Assumed:
			return 0, "its agent gives no proofs"
		case a.leavesOutAll():
			return 0, "its agent cannot send all leases"
		case a.Complete < now-leaseevent.Exactness && len(c.agents) > 1:
			at, why = min(at, a.Complete), "the server of the agent "+a.Agent+" was not seen"
		case a.Polls:
			at, why = min(at, a.Complete), "its agent has no lease file that is known to be the server's"
		default:
			at = min(at, a.Complete)
		}
	}
	switch {
	case at == 0 || len(c.agents) == 0 && !c.pushed:
		return 0, "no agent has looked at its server"
	case src.hasLost(now):
		return 0, "its server may have lost leases (see leasehold sources)"
	case src.sweeping || c.suspicion.until > now || c.overdue.count > 0 && (c.overdue.oldest != 0 || c.overdue.walking):
		return 0, cmp.Or(why, leaseevent.Unfinished)
	}
	return at, why
}

// hasLost reports whether clients may use leases that the source's server has lost. Then none of its addresses is known to be free.
func (src *source) hasLost(now binding.Time) bool {
	return src.trust.lostUntil > now ||
		slices.ContainsFunc(src.statements, func(x statement) bool { return x.lost && src.stated[x.gen] > 0 && x.began <= src.proof.lostAt })
}

// seenUntil returns when the agent last saw each lease of its server. One that polls does not count: every renewal would come after a gap.
func (a *agent) seenUntil() binding.Time {
	if a.Polls || a.Partner == proof.Assumed || a.leavesOutAll() {
		return 0
	}
	return a.Complete
}

// apartFor is after how many milliseconds without contact a server is taken to have leases that its partner lacks.
const apartFor = 60_000

// seenUntil returns the time at which each lease of the source was at a server that was seen, or 0. Of servers that work in pairs, any one
// may be unseen, because its partner has its leases.
func (src *source) seenUntil(now binding.Time) binding.Time {
	c := &src.proof
	switch {
	case src.sweeping:
		return 0
	case c.pushed:
		return now
	}
	var oldest, next *agent
	paired := true
	for i := range c.agents {
		a := &c.agents[i]
		switch paired = paired && a.hadUpdates && !a.inMaintenance(); {
		case !c.isWitness(a):
		case oldest == nil || a.seenUntil() < oldest.seenUntil():
			oldest, next = a, oldest
		case next == nil || a.seenUntil() < next.seenUntil():
			next = a
		}
	}
	switch {
	case oldest == nil:
		return 0
	case paired && next != nil && (next.informed() || oldest.informed() || oldest.Complete < oldest.Contact+apartFor):
		return next.seenUntil()
	}
	return oldest.seenUntil()
}

// lastLook returns when an agent last saw the lease e at its server, or 0. It holds only if all that the agent has found is applied, which
// is not so for an agent's own sweep.
func (s *Store) lastLook(e *entry) (t binding.Time) {
	for x := range e.reporters {
		if a := s.runningAgent(x.source, x.gen); a != nil && !s.hasDropped(&x, e) {
			t = max(t, a.seenUntil())
		}
	}
	return t
}

// unseenSince returns when the lease e was last seen at a server. It returns 0 if that is recent, or if the source has never been seen.
func (s *Store) unseenSince(e *entry) binding.Time {
	seen, recent := s.sourceAt(e.source).coverage.seen, s.clock-leaseevent.Exactness
	if seen != 0 && seen < recent && s.speaking != nil {
		seen = max(seen, s.lastLook(e))
	}
	if seen >= recent {
		return 0
	}
	return seen
}

// endUnseenSince is unseenSince for a lease that ends. Its partner may have had the lease all the time, but the server that knows of the end
// may have been apart, and unseen.
func (s *Store) endUnseenSince(e *entry, reason binding.State) binding.Time {
	c, since := &s.sourceAt(e.source).coverage, s.unseenSince(e)
	heard := never
	switch src := s.speaking; {
	case c.seen == 0 || e.replaced: // its deletion was reported
	case src != nil:
		if a := s.runningAgent(src.number, src.speaks); a != nil && !a.Polls {
			// A client gives its lease back where it has renewed it.
			if heard = src.proof.heardUntil(a); e.lt > heard && reason != binding.Reassigned && s.hasOtherWitness(e, a) {
				heard = never
			}
		}
	case reason == binding.Swept:
		heard = c.Proven
	}
	return s.earlierUnseen(since, heard)
}

// hasOtherWitness reports whether another agent than a has reported the newest transaction of the lease e.
func (s *Store) hasOtherWitness(e *entry, a *agent) bool {
	for x := range e.reporters {
		if other := s.runningAgent(x.source, x.gen); other != nil && other != a && x.expiry() >= e.expiry()-expiryRounding {
			return true
		}
	}
	return false
}

// lineUnseenSince is unseenSince for a lease that has a new line. Only the server that the client has talked to may know the line.
func (s *Store) lineUnseenSince(e *entry) binding.Time {
	since := s.unseenSince(e)
	if src := s.speaking; src != nil && s.sourceAt(e.source).coverage.seen != 0 {
		if a := s.runningAgent(src.number, src.speaks); a != nil && !a.Polls {
			return s.earlierUnseen(since, max(a.Complete, a.returned))
		}
	}
	return since
}

// earlierUnseen returns since, which may be 0, or the time t if that is earlier and not recent.
func (s *Store) earlierUnseen(since, t binding.Time) binding.Time {
	if t != 0 && t < s.clock-leaseevent.Exactness {
		return min(cmp.Or(since, never), t)
	}
	return since
}

// heardUntil returns up to when the changes at the server of the agent a are known: from that agent, or from a partner that gets them.
func (c *completeness) heardUntil(a *agent) binding.Time {
	t := max(a.Complete, a.returned)
	for i := range c.agents {
		if other := &c.agents[i]; a.informed() && other.informed() {
			t = max(t, other.seenUntil())
		}
	}
	return t
}
