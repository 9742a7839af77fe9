package source

import (
	"cmp"
	"slices"
)

// Snapshots of old formats lack some sections. This file derives the missing data from the other sections.

// InferResyncs is called instead of ParseResyncs for a snapshot below format level 6. InferResyncs cancels a running resync. A running sweep continues, and
// ends all leases that the last resync did not list.
func (s *Set) InferResyncs() {
	for _, src := range s.All {
		src.Resyncing = false
		if !src.Sweeping {
			continue
		}
		src.sweepRules = new([256]sweepRule)
		for gen := range src.sweepRules {
			src.sweepRules[gen].all = uint8(gen) != src.DefaultGeneration
		}
	}
}

// InferCompleteness is called instead of ParseCompleteness for a snapshot below format level 10. For each source it records only the agent that made the
// newest resync, because the other agents may belong to machines that are gone. Any other agent that still runs is recorded at its first look.
func (s *Set) InferCompleteness() {
	for _, src := range s.All {
		c, forgotten := &src.Proof, !s.HasFamily(src) && src.Trust.Vouched == 0 && !src.Resyncing
		for _, st := range slices.SortedStableFunc(slices.Values(src.resyncs), func(x, y resync) int { return cmp.Compare(x.began, y.began) }) {
			switch {
			case forgotten || st.Agent == severalAgents:
			case st.Once:
				c.agents, c.resynced, c.Pushed = nil, true, st.All
			case !isCommandEpoch(st.Epoch):
				c.agents = nil
				s.expect(src, &st.ResyncBegin)
			}
		}
	}
}
