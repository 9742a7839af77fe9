package source

import (
	"cmp"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/proof"
)

// DHCPv6 says "no lease" only while an agent watches each source that may have the lease. One agent of a source is enough. A watch lasts
// VouchFor, so that an agent's restart does not break it. This holds from format level 15 on.

// watchedUntil returns when the watch of the source ends, unless an agent goes on.
func (c *completeness) watchedUntil() binding.Time { return c.watchedAt.Add(VouchFor) }

// BeginWatches counts each IPv6 source that expects an agent as watched now. So the agents have time to send their first message.
func (s *Set) BeginWatches() {
	for _, src := range s.All {
		if src.Family != binding.IPv4 && src.Proof.expected() {
			src.Proof.watchedAt = s.Clock
		}
	}
}

// noteWatch records what an agent does now. An agent that is still sending all its leases can continue a watch, but cannot begin one. It has not yet
// shown that no lease is missing.
func (s *Set) noteWatch(src *Source, agent string, w proof.Watch) {
	c := &src.Proof
	a := c.agent(agent)
	counts := s.Level.Watches && src.Family != binding.IPv4 && a != nil && !a.InMaintenance()
	goesOn := w == proof.Starting && s.Clock < c.watchedUntil()
	if counts && (w == proof.Watching || goesOn) {
		c.watchedAt = s.Clock
	}
}

// noteUnwritten remembers that an agent's server does not write its lease file, until a proof says otherwise.
func (s *Set) noteUnwritten(src *Source, r *proof.Record) {
	a := src.Proof.agent(r.Agent)
	if !s.Level.Watches || a == nil {
		return
	}
	begins := r.Unwritten != 0 && a.unwrittenIn == 0
	ends := r.Unwritten == 0 && a.unwrittenIn != 0 && r.Complete != 0
	if begins || ends {
		src.Proof.edit(r.Agent).unwrittenIn = r.Unwritten
	}
}

// takeUnwritten reports whether the agent of st has restarted while its server did not write its lease file. The server may have stopped unseen
// meanwhile, and lost the leases that it had only in memory.
func (src *Source) takeUnwritten(st *resync) bool {
	a := src.Proof.agent(st.Agent)
	if a == nil || a.unwrittenIn == 0 || a.unwrittenIn == st.Epoch || st.isOfCommand() {
		return false
	}
	src.Proof.edit(st.Agent).unwrittenIn = 0
	return true
}

// watch is an IPv6 source that expects an agent.
type watch struct {
	source   string
	until    binding.Time
	hasLinks bool
}

// listWatches fills v.watches, the earliest end first.
func (s *Set) listWatches(v *View) {
	for i := range v.sources {
		if src := &v.sources[i]; s.Level.Watches && src.Family != binding.IPv4 && src.Proof.expected() {
			v.watches = append(v.watches, watch{src.Name, src.Proof.watchedUntil(), s.Links.Defines(src.Name)})
		}
	}
	slices.SortStableFunc(v.watches, func(a, b watch) int { return cmp.Compare(a.until, b.until) })
}

// IsWatched reports whether an agent watches each IPv6 source that expects one.
func (v *View) IsWatched(now binding.Time) bool {
	return len(v.watches) == 0 || now < v.watches[0].until
}

// Unwatched returns a source that no agent watches, and that may have leases on the links.
// See store.View.Unwatched for details.
func (v *View) Unwatched(links []binding.LinkID, now binding.Time) string {
	for _, w := range v.watches {
		if now < w.until {
			break
		}
		mayServe := func(id binding.LinkID) bool { return v.mayServe(w, id) }
		isOfUnknownLink := len(links) == 0 && !w.hasLinks
		if links == nil || isOfUnknownLink || slices.ContainsFunc(links, mayServe) {
			return w.source
		}
	}
	return ""
}

// mayServe reports whether the source defines the link. A source that defines no links may serve each link that no other source defines.
func (v *View) mayServe(w watch, id binding.LinkID) bool {
	labels := v.Links.Labels(id)
	if !w.hasLinks {
		return len(labels) == 0
	}
	return slices.ContainsFunc(labels, func(label string) bool {
		rest, ok := strings.CutPrefix(label, w.source)
		return ok && strings.HasPrefix(rest, "/")
	})
}
