package source

import (
	"cmp"
	"slices"
)

// Snapshots of old formats lack some parts. This file derives them from the rest.

// InferResyncs replaces ParseResyncs below format level 6. A running resync is cancelled. A running sweep ends all that was not listed.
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

// InferCompleteness replaces ParseCompleteness below format level 10. It knows only the agent that made the newest resync: the other names may be
// those of machines that are gone. An agent that still runs becomes known by its first proof.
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
