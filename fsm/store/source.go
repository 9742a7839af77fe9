package store

import (
	"math"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// source is what the store keeps of a source of bindings.
type source struct {
	name       string
	number     uint16
	family     binding.Family // of its bindings and links: see adopt
	trust      trust          // of an IPv4 source
	linkless   bool           // only in a view: it is an IPv4 source that defines no link
	bindings   uint64
	passed     Passed // in no snapshot
	gen        uint8  // counts its resyncs
	resyncing  bool
	sweeping   bool
	links      bool // whether the resync states the links, too
	lastResync binding.Time
	swept      position

	stated     *[256]uint32   // bindings in force, and those that it is the second reporter of, by generation
	statements []statement    // in the order of their begins; replaced, never changed, while a view may have them
	sentences  *[256]sentence // what the sweep does, by generation; nil: it ends all that is not of gen
	speaker    *statement     // of the session whose changes are applied; nil: it has made none
	speaks     uint8          // the generation of what it says
	listed     bool           // whether the source's agents make full statements; only set while speaker is nil
	session    uint32         // whose changes are applied, folded for ends to keep it
	compared   []*comparison  // what the sweep has seen so far, by agent: of a pair, both may have ended a statement
	agents     map[string]Comparison
}

// position is where a sweep has got to: every entry up to it was looked at.
type position struct {
	place uint64
	duid  []byte
	order order
}

// Source is one source of bindings, as a view shows it.
type Source struct {
	Name       string
	Number     uint16 // what Entry.Source says
	Bindings   uint64 // bindings in force that it owns
	Resyncing  bool   // between BeginResync and EndResync
	Sweeping   bool   // after EndResync, until all that the resync no longer had is gone
	LastResync binding.Time

	Family    binding.Family
	Vouched   binding.Time // IPv4: the source is in doubt from then on, unless the leader vouches for it again; 0: it always was
	LostUntil binding.Time // IPv4: and it is in doubt until then, because its server may have lost leases that the cluster never had
}

// source finds a source by name, or numbers a new one; nil when there are no more numbers.
func (s *Store) source(name string) *source {
	if src, ok := s.byName[name]; ok {
		return src
	}
	if len(s.sources) == math.MaxUint16 {
		return nil
	}
	src := &source{name: name, number: uint16(len(s.sources) + 1), stated: new([256]uint32)}
	s.sources = append(s.sources, src)
	s.byName[name] = src
	return src
}

func (s *Store) sourceAt(number uint16) *source { return s.sources[number-1] }

// adopt gives a source the family of what it reports, and is false if it has bindings or links of the other. Otherwise the lease file of the
// wrong server would be a full statement without any of the source's leases.
func (s *Store) adopt(src *source, f binding.Family) bool {
	switch {
	case f == src.family || f == binding.AnyFamily:
	case s.hasFamily(src):
		return false
	default:
		src.family, src.trust = f, trust{}
	}
	return true
}

func (s *Store) hasFamily(src *source) bool {
	return *src.stated != [256]uint32{} || s.links.Defines(src.name)
}

// Family returns the family of a source's bindings and links; binding.AnyFamily if it has none. It may be called from any goroutine.
func (s *Store) Family(name string) binding.Family {
	s.mu.Lock()
	defer s.mu.Unlock()
	if src := s.byName[name]; src != nil && s.hasFamily(src) {
		return src.family
	}
	return binding.AnyFamily
}

// Sources is every source that has ever reported, by number.
func (s *Store) Sources() []Source {
	out := make([]Source, len(s.sources))
	for i, src := range s.sources {
		out[i] = Source{src.name, src.number, src.bindings, src.resyncing, src.sweeping, src.lastResync, src.family, src.trust.vouched, src.trust.lostUntil}
	}
	return out
}

// Sweeping names the sources whose sweep has work left, sorted.
func (s *Store) Sweeping() []string {
	var out []string
	for _, src := range s.sources {
		if src.sweeping {
			out = append(out, src.name)
		}
	}
	slices.Sort(out)
	return out
}

// BeginResync begins a full resync of a source: what the source does not state again until EndResync goes. A resync that was
// begun before and not ended, or not swept to its end, counts for nothing. With links, the source states its links as well. After
// JudgeSilence it is a statement of which nothing more is known.
func (s *Store) BeginResync(index uint64, clock binding.Time, name string, links bool) {
	if s.judges {
		s.BeginStatement(index, clock, name, Statement{Links: links})
		return
	}
	s.begin(index, clock)
	defer s.mu.Unlock()
	src := s.source(name)
	if src == nil {
		return
	}
	if src.gen == math.MaxUint8 {
		s.regenerate(src)
	}
	src.gen++
	src.resyncing, src.sweeping, src.links = true, false, links
	src.swept = position{}
	if links {
		s.links.BeginSweep(name)
	}
}

// EndResync ends a full resync. What was not stated is now removed by Maintain, a bit at a time; links not stated are
// removed at once. Without a resync begun it does nothing.
func (s *Store) EndResync(index uint64, clock binding.Time, name string) {
	if s.judges {
		s.EndStatement(index, clock, name, 0, 0)
		return
	}
	s.begin(index, clock)
	defer s.mu.Unlock()
	src := s.byName[name]
	if src == nil || !src.resyncing {
		return
	}
	src.resyncing = false
	src.lastResync = s.clock
	if src.links {
		src.links = false
		s.rehome(s.links.EndSweep(name))
	}
	src.sweeping, src.swept = true, position{}
}

// regenerate makes room for the next generations: all that the source owns becomes of generation 0, in which the source then goes on.
func (s *Store) regenerate(src *source) {
	var p path
	if s.clients.seek(&p, &key{}) {
		for ok := p.settle(); ok; ok = p.next() {
			s.clients.own(&p)
			for e := range p.record().all {
				if e.source() == src.number {
					e.setGen(0)
				}
			}
		}
	}
	src.gen = 0
	*src.stated = [256]uint32{uint32(src.bindings)}
}
