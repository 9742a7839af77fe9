package store

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// maxSilent is how many statements of sessions are remembered that nothing is left of.
const maxSilent = 32

const (
	mergeRoom  = 48 // with fewer spare generations a sweep begins to merge old ones, long before they are needed
	forgetRoom = 20 // so many a full statement leaves spare, for an operator who has leases forgotten
)

// makeRoom makes sure that there are free numbers of generations for another full statement of the source, for what separate needs, and
// spare more. If few are left, all but the newest statements are forgotten, and what is left of them becomes one generation. A source needs that
// whose agents begin again and again, and never come to an end.
//
// From level 7 on a sweep merges, a part at a time. makeRoom returns false if statements have come faster than that.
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
	src.sweeping = true
	return src.spare() > spare // one for several
}

// spare is how many numbers of generations stay free when another full statement of the source begins.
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

// free reports whether neither a binding nor a full statement of the source has this number of a generation.
func (src *source) free(gen uint8) bool {
	return src.stated[gen] == 0 && gen != src.gen && src.of(gen) == nil
}

// generation is a free number for the source's next full statement. makeRoom has made sure that there is one.
func (src *source) generation() uint8 {
	for gen := range src.stated {
		if g := uint8(gen); src.free(g) {
			src.clear(g)
			return g
		}
	}
	return src.gen
}

// clear makes a generation's number ready for another full statement of the source.
func (src *source) clear(gen uint8) {
	for i := range src.statements {
		if seen := src.statements[i].seen; seen != nil {
			seen[gen] = proof{}
		}
	}
	if src.sentences != nil {
		src.sentences[gen] = sentence{}
	}
}

// tidy forgets full statements of a source of which nothing is left: all but the newest of each session, and of those the oldest if there
// are many. A session whose statement is forgotten is one that has made none.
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

// severalAgents is the agent of what several have stated, each something else: what none of them lists has not ended by that.
const severalAgents = "\x00"

// several is the generation of bindings that several agents of the source have stated, each something else.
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

// maxMerged is how many of the newest statements are left as they are when others are merged.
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

// regenerated gives the record's entries of the source that are of an old generation another one.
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
