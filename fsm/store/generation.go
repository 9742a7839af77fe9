package store

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// maxSilent is the maximum number of remembered resyncs that have no bindings left.
const maxSilent = 32

const (
	mergeRoom  = 48 // with fewer free generations than this, a sweep begins to merge old ones, long before they are needed
	forgetRoom = 20 // free generations that a resync leaves for Forget
)

// makeRoom ensures that enough generation numbers are free: for another resync of the source, for separate, and spare more. If few are
// left, it forgets all but the newest resyncs, and merges their bindings into one generation. This happens if a source's agents begin many
// resyncs and never end them.
//
// From level 7 on, a sweep does the merge, a part at a time. makeRoom returns false if resyncs begin faster than the sweep can merge.
func (s *Store) makeRoom(src *source, spare int) bool {
	src.tidy()
	if s.level < boundedLevel {
		if src.spare() < 0 {
			s.merge(src)
		}
		return true
	}
	if src.spare() >= mergeRoom {
		return true
	}
	src.statements = slices.Clone(src.statements[len(src.statements)-min(len(src.statements), maxMerged):])
	if src.sentences == nil {
		src.sentences = new([256]sentence)
	}
	for gen, n := range src.stated {
		src.sentences[gen].merge = n > 0 && uint8(gen) != src.gen && src.of(uint8(gen)) == nil
	}
	if s.pairs && len(src.proof.agents) > 1 { // a merged generation does not show which server has a lease
		for _, a := range src.proof.agents {
			src.proof.edit(a.Agent).needsResync = true
		}
	}
	src.sweeping = true
	return src.spare() > spare // the spare one is for the method several
}

// spare returns how many generation numbers stay free if another resync of the source begins.
func (src *source) spare() int {
	sessions, free := map[uint64]bool{}, 0
	for i := range src.statements {
		sessions[src.statements[i].Epoch] = true
	}
	for gen := range src.stated {
		if src.free(uint8(gen)) {
			free++
		}
	}
	return free - len(sessions) - 2
}

// free reports whether no binding and no resync of the source uses this generation number.
func (src *source) free(gen uint8) bool {
	return src.stated[gen] == 0 && gen != src.gen && src.of(gen) == nil
}

// generation returns a free generation number for the source's next resync. makeRoom has ensured that there is one.
func (src *source) generation() uint8 {
	for gen := range src.stated {
		if g := uint8(gen); src.free(g) {
			src.clear(g)
			return g
		}
	}
	return src.gen
}

// clear resets the state of a generation number, so that another resync can use it.
func (src *source) clear(gen uint8) {
	for i := range src.statements {
		if seen := src.statements[i].seen; seen != nil {
			seen[gen] = repeats{}
		}
	}
	if src.sentences != nil {
		src.sentences[gen] = sentence{}
	}
}

// tidy forgets resyncs that have no bindings left. It keeps the newest resync of each session, up to maxSilent of them. A session whose
// resync is forgotten counts as having made none.
func (src *source) tidy() {
	empty := 0
	for i := len(src.statements) - 1; i >= 0; i-- {
		st := &src.statements[i]
		if st.open || src.stated[st.gen] > 0 {
			continue
		}
		if empty++; empty > maxSilent || st != src.newest(st.Epoch) {
			src.statements = slices.Delete(src.statements, i, i+1)
		}
	}
}

// severalAgents is the agent name for bindings of which several agents have sent different versions. Such a binding does not end just
// because one agent's resync omits it.
const severalAgents = "\x00"

// several returns the generation for bindings of which several agents have sent different versions.
func (src *source) several() uint8 {
	for i := len(src.statements) - 1; i >= 0; i-- {
		if src.statements[i].Agent == severalAgents {
			return src.statements[i].gen
		}
	}
	gen := src.generation()
	src.statements = append(slices.Clone(src.statements), statement{Statement: Statement{Agent: severalAgents}, gen: gen})
	src.speaker = src.of(src.speaks)
	return gen
}

// maxMerged is the number of newest resyncs that a merge leaves untouched.
const maxMerged = 16

// merge is how makeRoom merges generations up to level 6: at once, in a walk over everything.
func (s *Store) merge(src *source) {
	src.statements = slices.Clone(src.statements[len(src.statements)-min(len(src.statements), maxMerged):])
	var old [256]bool
	into := -1
	for gen := range old {
		if g := uint8(gen); g != src.gen && src.of(g) == nil {
			if old[gen] = true; into < 0 {
				into = gen
			}
		}
	}
	src.clear(uint8(into)) // forget what a running sweep or statement found out about this generation: it does not hold for the bindings that are merged into it
	var p path
	if s.clients.seek(&p, &key{}) {
		for ok := p.settle(); ok; ok = p.next() {
			for e := range p.record().all {
				if old[e.gen()] && e.source() == src.number && int(e.gen()) != into {
					s.clients.own(&p)
					s.regenerated(src, &p, old[:], uint8(into))
					break
				}
			}
		}
	}
	src.statements = slices.Insert(src.statements, 0, statement{Statement: Statement{Agent: severalAgents}, gen: uint8(into)})
}

// regenerated moves the source's entries in the record at p from the generations in old to the generation into.
func (s *Store) regenerated(src *source, p *path, old []bool, into uint8) {
	for e := range p.record().all {
		if e.source() == src.number && old[e.gen()] {
			if e.state() == binding.Active {
				src.stated[e.gen()]--
				src.stated[into]++
			}
			e.setGen(into)
		}
	}
}
