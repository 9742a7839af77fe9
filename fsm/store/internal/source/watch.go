package source

import (
	"cmp"
	"slices"
	"strings"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/proof"
)

// From format level 15 on, a DHCPv6 query gets the answer "no lease" only while each source that may have the lease is watched. A source is watched while
// at least one of its agents follows its server. The watch continues for VouchFor after the agent's last message, so that a restart of the agent does not
// interrupt the watch.

// watchedUntil returns when the source stops being watched, if no agent reports again before then.
func (c *completeness) watchedUntil() binding.Time { return c.watchedAt.Add(VouchFor) }

// BeginWatches marks each IPv6 source that expects an agent as watched at the present time. This gives the agents time to send their first message.
func (s *Set) BeginWatches() {
	for _, src := range s.All {
		if src.Family != binding.IPv4 && src.Proof.expected() {
			src.Proof.watchedAt = s.Clock
		}
	}
}

// noteWatch records whether an agent watches its server at present. An agent that is still sending all its leases can continue a watch. It cannot begin a
// watch, because it has not yet shown that the cluster has all leases.
func (s *Set) noteWatch(src *Source, agent string, w proof.Watch) {
	c := &src.Proof
	a := c.agent(agent)
	counts := s.Level.Watches && src.Family != binding.IPv4 && a != nil && !a.InMaintenance()
	goesOn := w == proof.Starting && s.Clock < c.watchedUntil()
	if counts && (w == proof.Watching || goesOn) {
		c.watchedAt = s.Clock
	}
}

// noteUnwritten records that an agent's server does not write its lease file. The record is cleared when the agent later finds that the server writes the file.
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

// takeUnwritten reports whether the agent of the resync st has restarted while its server did not write its lease file. While the agent was down, the server
// may have stopped too, and lost the leases that it had only in memory. If the result is true, takeUnwritten also clears what noteUnwritten has recorded.
func (src *Source) takeUnwritten(st *resync) bool {
	a := src.Proof.agent(st.Agent)
	if a == nil || a.unwrittenIn == 0 || a.unwrittenIn == st.Epoch || st.isOfCommand() {
		return false
	}
	src.Proof.edit(st.Agent).unwrittenIn = 0
	return true
}

// watch says until when an IPv6 source is watched. Only a source that expects an agent has a watch.
type watch struct {
	source   string
	until    binding.Time
	hasLinks bool
}

// listWatches fills v.watches, and sorts it so that the watch that ends earliest comes first.
func (s *Set) listWatches(v *View) {
	for i := range v.sources {
		if src := &v.sources[i]; s.Level.Watches && src.Family != binding.IPv4 && src.Proof.expected() {
			v.watches = append(v.watches, watch{src.Name, src.Proof.watchedUntil(), s.Links.Defines(src.Name)})
		}
	}
	slices.SortStableFunc(v.watches, func(a, b watch) int { return cmp.Compare(a.until, b.until) })
}

// IsWatched reports whether all IPv6 sources are watched by an agent. Sources that expect no agent are ignored.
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

// mayServe reports whether the source of w may have leases on the link. A source may have leases on the links that it defines. A source that defines no links
// may have leases on each link that no other source defines.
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
