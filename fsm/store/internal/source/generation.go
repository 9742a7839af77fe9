package source

import "slices"

// maxEmptyResyncs is the maximum number of remembered resyncs that have no bindings left.
const maxEmptyResyncs = 32

const (
	mergeRoom  = 48 // with fewer free generations than this, a sweep begins to merge old ones, long before they are needed
	ForgetRoom = 20 // free generations that a resync leaves for Forget
)

// MakeRoom keeps enough generation numbers free for another resync of the source, plus a reserve of spare numbers. If few are left, it forgets
// all but the newest resyncs, and merges their bindings into one generation. This happens if agents begin many resyncs and never end them.
//
// A sweep does the merge, a part at a time. MakeRoom returns false if resyncs begin faster than the sweep can merge.
func (s *Set) MakeRoom(src *Source, spare int) bool {
	if src.SpareGenerations() >= mergeRoom {
		return true
	}
	var kept []resync
	for i := range src.resyncs {
		if st := &src.resyncs[i]; i >= len(src.resyncs)-maxMerged || s.isCurrentResync(src, st) {
			kept = append(kept, *st)
		}
	}
	src.resyncs = kept
	src.EnsureSweepRules()
	for gen, n := range src.LeasesByGeneration {
		src.sweepRules[gen].merge = n > 0 && uint8(gen) != src.DefaultGeneration && src.resyncOf(uint8(gen)) == nil
	}
	// Each agent must resync, because a merged generation does not show which server has a lease.
	if len(src.Proof.agents) > 1 {
		for _, a := range src.Proof.agents {
			src.Proof.edit(a.Agent).needsResync = true
		}
	}
	src.Sweeping = true
	return src.SpareGenerations() > spare // SharedGeneration may need a spare number
}

// SpareGenerations returns how many generation numbers stay free if another resync of the source begins.
func (src *Source) SpareGenerations() int {
	sessions, free := map[uint64]bool{}, 0
	for i := range src.resyncs {
		sessions[src.resyncs[i].Epoch] = true
	}
	for gen := range src.LeasesByGeneration {
		if src.isFree(uint8(gen)) {
			free++
		}
	}
	return free - len(sessions) - 2
}

// isFree reports whether no binding and no resync of the source uses this generation number.
func (src *Source) isFree(gen uint8) bool {
	return src.LeasesByGeneration[gen] == 0 && gen != src.DefaultGeneration && src.resyncOf(gen) == nil
}

// takeGeneration returns a free generation number for the source's next resync. MakeRoom has ensured that there is one.
func (src *Source) takeGeneration() uint8 {
	for gen := range src.LeasesByGeneration {
		if g := uint8(gen); src.isFree(g) {
			src.resetGeneration(g)
			return g
		}
	}
	return src.DefaultGeneration
}

// resetGeneration resets the state of a generation number, so that another resync can use it.
func (src *Source) resetGeneration(gen uint8) {
	for i := range src.resyncs {
		if seen := src.resyncs[i].repeated; seen != nil {
			seen[gen] = repeats{}
		}
	}
	if src.sweepRules != nil {
		src.sweepRules[gen] = sweepRule{}
	}
}

// DropEmptyResyncs forgets resyncs that have no bindings left. It keeps the newest resync of each session, up to maxEmptyResyncs of them. A session whose
// resync is forgotten counts as having made none.
func (s *Set) DropEmptyResyncs(src *Source) {
	src.resyncs = slices.Clone(src.resyncs) // views share the old slice
	empty := 0
	for i := len(src.resyncs) - 1; i >= 0; i-- {
		st := &src.resyncs[i]
		if st.Open || src.LeasesByGeneration[st.gen] > 0 || s.isCurrentResync(src, st) {
			continue
		}
		if empty++; empty > maxEmptyResyncs || st != src.newestResync(st.Epoch) {
			src.resyncs = slices.Delete(src.resyncs, i, i+1)
		}
	}
}

// severalAgents is a placeholder for an agent's name. It is used when several agents have sent different versions of a binding, and for merged
// generations. Such a binding does not end just because one agent's resync omits it.
const severalAgents = "\x00"

// SharedGeneration returns the generation for bindings that belong to no single agent (see severalAgents). It creates this generation if necessary.
func (src *Source) SharedGeneration() uint8 {
	for i := len(src.resyncs) - 1; i >= 0; i-- {
		if src.resyncs[i].Agent == severalAgents {
			return src.resyncs[i].gen
		}
	}
	gen := src.takeGeneration()
	src.resyncs = append(slices.Clone(src.resyncs), resync{Agent: severalAgents, gen: gen})
	return gen
}

// maxMerged is the number of newest resyncs that a merge leaves untouched.
const maxMerged = 16

// IsShared reports whether a generation belongs to several agents.
func (src *Source) IsShared(gen uint8) bool {
	of := src.resyncOf(gen)
	return of != nil && of.Agent == severalAgents
}

// SharedGenerationAfter returns the shared generation for a lease that is about to leave the generation gen. If it is the last lease there, that number
// counts as free.
func (src *Source) SharedGenerationAfter(gen uint8) uint8 {
	src.LeasesByGeneration[gen]--
	shared := src.SharedGeneration()
	src.LeasesByGeneration[gen]++
	return shared
}
