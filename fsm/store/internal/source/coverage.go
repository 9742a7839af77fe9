package source

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/internal/leaseevent"
	"github.com/leasehold/leasehold/internal/proof"
)

// Readers of events need to know two things about a source. That nobody had an address is proven only while all its servers are seen. That a
// client had a lease is proven as soon as one server is seen to have it with the same transaction, however long nobody looked before. So
// events name the time in which a whole source was unseen, and each lease that has changed in such a time. No answer to a relay depends on this.

// coverage records up to when agents have seen the leases of a source. Snapshots include it, so that all nodes emit the same events.
type coverage struct {
	leaseevent.Coverage
	Seen binding.Time // up to this time, each lease was seen at a server, unless an event says otherwise; 0 if no lease was ever seen
	told bool         // whether an event has announced the present gap, in which no agent sees the source
}

// emitProofs reports how complete each source is, after agents have looked.
func (s *Set) emitProofs() {
	for _, src := range s.All {
		s.ReviewCoverage(src, true)
	}
}

// ReviewCoverage brings the coverage of a source up to date, and reports the begin and the end of a gap. If withProof is set, it also reports
// the source's proof.
func (s *Set) ReviewCoverage(src *Source, withProof bool) {
	c, e := &src.Coverage, s.proofEvent(src)
	if withProof && e.Prefix.IsValid() {
		c.Seen = max(c.Seen, src.seenUntil(s.Clock))
	}
	e.Seen = c.Seen
	if withProof || !e.Prefix.IsValid() && c.Proven != 0 { // after the last source is retired, no agent looks
		s.emit(e)
	}
	if !withProof || len(e.LeftOut) > 0 {
		e.Time = 0
	}
	switch {
	case !e.Prefix.IsValid():
		if c.told {
			s.emit(src.unseenEvent(c.Proven, s.Clock, "the source no longer counts"))
		}
		*c = coverage{Seen: c.Seen}
	case c.Proven == 0:
		c.Proven = s.Clock
	default:
		if since, endsGap := c.Advance(e.Time, s.Clock); endsGap {
			c.told = false
			s.emit(src.unseenEvent(since, s.Clock, ""))
		} else if !c.told && c.InGap(s.Clock) {
			c.told = true
			s.emit(src.unseenEvent(c.Proven, 0, cmp.Or(e.Reason, leaseevent.Away)))
		}
	}
}

func (src *Source) unseenEvent(from, until binding.Time, why string) leaseevent.Event {
	return leaseevent.Event{Kind: leaseevent.Unseen, Source: src.Name, Seen: from, Until: until, Reason: why}
}

func (s *Set) emit(e leaseevent.Event) {
	e.Clock, e.Index = s.Clock, s.Index
	if s.Events != nil {
		s.Events.Add(&e)
	}
}

// emitInterruption warns readers of events that leases may have begun and ended unnoticed before the resync st. It emits nothing if the source has
// never been complete, or if an agent has read the same data without a break.
func (s *Set) emitInterruption(src *Source, st *ResyncBegin) {
	if last := src.newestResync(st.Epoch); src.Proof.complete > 0 && (last == nil || last.Memory != st.Memory) && !s.isFollowed(src, st) {
		e := s.proofEvent(src)
		e.Time, e.LeftOut, e.Reason, e.Seen = 0, nil, leaseevent.Interrupted, src.Coverage.Seen
		src.Coverage.Interrupted = true
		s.emit(e)
	}
}

// isFollowed reports whether another agent is up to date with the database that the resync st lists. That agent must read the database's log of
// changes, and its last look must be at most MarkAfter old.
func (s *Set) isFollowed(src *Source, st *ResyncBegin) bool {
	return st.Memory != 0 && slices.ContainsFunc(src.resyncs, func(x resync) bool {
		a := src.Proof.agent(x.Agent)
		upToDate := a != nil && a.followsLog() && a.Complete >= s.Clock-MarkAfter
		return x.Memory == st.Memory && x.Agent != st.Agent && upToDate
	})
}

func (s *Set) proofEvent(src *Source) leaseevent.Event {
	e := leaseevent.Event{Kind: leaseevent.Proof, Source: src.Name}
	if src.Proof.resynced || len(src.Proof.agents) > 0 || s.Links.Defines(src.Name) && src.LastResync == 0 { // a retired source keeps its IPv6 links
		e.Prefix = netip.PrefixFrom(netip.IPv6Unspecified(), 0)
		if src.Family == binding.IPv4 {
			e.Prefix = netip.PrefixFrom(netip.IPv4Unspecified(), 0)
		}
		e.Time, e.Reason = src.witnessed(s.Clock)
		for i := range src.Proof.agents {
			if a := &src.Proof.agents[i]; src.Proof.isWitness(a) && !a.leavesOutAll() {
				e.LeftOut = append(e.LeftOut, a.LeftOut...)
			}
		}
	}
	return e
}

// isWitness reports whether the events of the source depend on this agent's looks. That is so for every awaited agent, unless another one reads the
// log of the same database and has a newer look.
func (c *completeness) isWitness(a *Agent) bool {
	isAhead := func(b Agent) bool { return a.ReadsDataOf(&b) && !b.Polls && b.Complete > a.Complete && c.awaited(&b) }
	return c.awaited(a) && !slices.ContainsFunc(c.agents, isAhead)
}

func (a *Agent) leavesOutAll() bool {
	return slices.ContainsFunc(a.LeftOut, func(p netip.Prefix) bool { return p.Bits() == 0 })
}

// witnessed returns the time up to which events show all leases of the source. The second result explains a time that is 0 or old. The rule is
// stricter than for completeness.complete: an agent's proof does not count for its partner, and no lease may be waiting to be ended. A list that a
// command has pushed counts as current until the next list.
func (src *Source) witnessed(now binding.Time) (at binding.Time, why string) {
	c := &src.Proof
	at = c.complete
	if c.Pushed {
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
	leasesWillEnd := src.Overdue > 0 && (c.Overdue.Oldest != 0 || c.Overdue.Walking)
	switch {
	case at == 0 || len(c.agents) == 0 && !c.Pushed:
		return 0, "no agent has looked at its server"
	case src.HasLost(now):
		return 0, "its server may have lost leases (see leasehold sources)"
	case src.Sweeping || c.suspicion.until > now || leasesWillEnd:
		return 0, cmp.Or(why, leaseevent.Unfinished)
	}
	return at, why
}

// HasLost reports whether clients may use leases that the source's server has lost. Then none of its addresses is known to be free.
func (src *Source) HasLost(now binding.Time) bool {
	return src.Trust.LostUntil > now ||
		slices.ContainsFunc(src.resyncs, func(x resync) bool { return x.lost && src.LeasesByGeneration[x.gen] > 0 && x.began <= src.Proof.lostAt })
}

// SeenUntil returns when the agent last saw each lease of its server. One that polls does not count: every renewal would come after a gap.
func (a *Agent) SeenUntil() binding.Time {
	if a.Polls || a.Partner == proof.Assumed || a.leavesOutAll() {
		return 0
	}
	return a.Complete
}

// apartFor is a time in milliseconds. After so long without contact, a server is assumed to have leases that its partner lacks.
const apartFor = 60_000

// seenUntil returns up to when agents have seen every lease of the source, or 0. In a working pair one server may be unseen, because its
// partner has its leases.
func (src *Source) seenUntil(now binding.Time) binding.Time {
	c := &src.Proof
	switch {
	case src.Sweeping:
		return 0
	case c.Pushed:
		return now
	}
	var oldest, next *Agent
	paired := true
	for i := range c.agents {
		a := &c.agents[i]
		paired = paired && a.hadUpdates && !a.InMaintenance()
		switch {
		case !c.isWitness(a):
		case oldest == nil || a.SeenUntil() < oldest.SeenUntil():
			oldest, next = a, oldest
		case next == nil || a.SeenUntil() < next.SeenUntil():
			next = a
		}
	}
	switch {
	case oldest == nil:
		return 0
	case !paired || next == nil:
	case next.informed() || oldest.informed() || oldest.Complete < oldest.Contact+apartFor: // the partner has its leases
		return next.SeenUntil()
	}
	return oldest.SeenUntil()
}

// LastLook returns when an agent last saw the lease e at its server, or 0. It holds only if all that the agent has found is applied, which
// is not so for an agent's own sweep.
func (s *Set) LastLook(e *record.Entry) (t binding.Time) {
	for x := range e.Claims {
		if a := s.RunningAgent(x.Source, x.Generation); a != nil && !s.HasDropped(&x, e) {
			t = max(t, a.SeenUntil())
		}
	}
	return t
}

// UnseenSince returns when the lease e was last seen at a server. It returns 0 if that is recent, or if the source has never been seen.
func (s *Set) UnseenSince(by *Reporter, e *record.Entry) binding.Time {
	seen, recent := s.At(e.Source).Coverage.Seen, s.Clock-leaseevent.Exactness
	if seen != 0 && seen < recent && by != nil {
		seen = max(seen, s.LastLook(e))
	}
	if seen >= recent {
		return 0
	}
	return seen
}

// EndUnseenSince is UnseenSince for a lease that ends. Its partner may have had the lease all the time, but the server that knows of the end
// may have been apart, and unseen.
func (s *Set) EndUnseenSince(by *Reporter, e *record.Entry, reason binding.State) binding.Time {
	c, since := &s.At(e.Source).Coverage, s.UnseenSince(by, e)
	heard := record.Never
	switch {
	case c.Seen == 0 || e.Replaced: // its deletion was reported
	case by != nil:
		if a := s.RunningAgent(by.Number, by.Generation); a != nil && !a.Polls {
			// A client gives its lease back where it has renewed it.
			heard = by.Proof.heardUntil(a)
			if e.LastTransaction > heard && reason != binding.Reassigned && s.hasOtherWitness(e, a) {
				heard = record.Never
			}
		}
	case reason == binding.Swept:
		heard = c.Proven
	}
	return s.earlierUnseen(since, heard)
}

// hasOtherWitness reports whether the newest transaction of the lease e was reported by some agent other than the given one.
func (s *Set) hasOtherWitness(e *record.Entry, a *Agent) bool {
	for x := range e.Claims {
		if other := s.RunningAgent(x.Source, x.Generation); other != nil && other != a && x.Expiry() >= e.Expiry()-record.ExpiryRounding {
			return true
		}
	}
	return false
}

// LineUnseenSince is UnseenSince for a lease that has a new line. Only the server that the client has talked to may know the line.
func (s *Set) LineUnseenSince(by *Reporter, e *record.Entry) binding.Time {
	since := s.UnseenSince(by, e)
	if by != nil && s.At(e.Source).Coverage.Seen != 0 {
		if a := s.RunningAgent(by.Number, by.Generation); a != nil && !a.Polls {
			return s.earlierUnseen(since, max(a.Complete, a.Returned))
		}
	}
	return since
}

// earlierUnseen returns the earlier of two times. It ignores a time that is 0, and ignores t if it is recent.
func (s *Set) earlierUnseen(since, t binding.Time) binding.Time {
	if t != 0 && t < s.Clock-leaseevent.Exactness {
		return min(cmp.Or(since, record.Never), t)
	}
	return since
}

// heardUntil returns the time up to which the cluster knows the changes at the agent's server. It learns them from that agent, or from the agent of
// a partner server that receives them.
func (c *completeness) heardUntil(a *Agent) binding.Time {
	t := max(a.Complete, a.Returned)
	for i := range c.agents {
		if other := &c.agents[i]; a.informed() && other.informed() {
			t = max(t, other.SeenUntil())
		}
	}
	return t
}

// DoubtsAsEvents yields the gaps of the sources that have not ended, and the contests of two clients.
func (v *View) DoubtsAsEvents(yield func(leaseevent.Event) bool) {
	for i := range v.sources {
		if src := &v.sources[i]; src.Coverage.told && !yield(src.unseenEvent(src.Coverage.Proven, 0, leaseevent.Away)) {
			return
		}
	}
	for _, x := range v.contests.list {
		e := leaseevent.Event{Kind: leaseevent.Doubt, Reason: leaseevent.Conflict, Source: v.At(x.source).Name, DUID: x.duid, Time: x.noted,
			Prefix: netip.PrefixFrom(netip.AddrFrom4(x.address), 32), Valid: uint32(min((x.until-x.noted)/1000+1, binding.Time(binding.Infinity)))}
		if x.until > v.Clock && !x.stale && !yield(e) {
			return
		}
	}
}
