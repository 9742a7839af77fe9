package store

import (
	"math"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
)

// source is the store's state for one source of bindings.
type source struct {
	name             string
	number           uint16
	family           binding.Family // of its bindings and links: see adopt
	trust            trust          // of an IPv4 source
	proof            completeness   // from format level 10 on
	coverage         coverage
	linkless         bool // only in a view: it is an IPv4 source that defines no link
	retiring         bool // only in a view: see link_retire.go
	bindings         uint64
	extended         uint64 // its leases that are extended, and have not run out: see patrol.go
	overdueElsewhere uint64 // overdue leases of other sources that it is the second reporter of
	passed           Passed // in no snapshot
	gen              uint8  // counts its resyncs
	resyncing        bool
	sweeping         bool
	links            bool // whether the resync includes the links
	lastResync       binding.Time
	swept            position

	stated     *[256]uint32   // bindings in force, and those that it is the second reporter of, by generation
	statements []statement    // in the order of their begins; replaced, never changed, while a view may have them
	sentences  *[256]sentence // what the sweep does, by generation; nil: it ends all that is not of gen
	speaker    *statement     // newest resync of the current session (see speak); nil if it has made none
	speaks     uint8          // generation of the current session's reports
	listed     bool           // whether the source's agents make resyncs; only set while speaker is nil
	session    uint32         // the current session in 32 bits, for ends to store: see sessionOf
	compared   []*comparison  // counts of the running sweep, by agent: both agents of a pair may have ended a resync
	agents     map[string]Comparison
}

// position is the progress of a sweep: every entry up to it has been examined.
type position struct {
	place uint64
	duid  []byte
	order order
}

// Source is the status of one source of bindings.
type Source struct {
	Name       string
	Number     uint16 // the source's number, as in binding.Entry.Source
	Bindings   uint64 // number of active bindings that the source owns
	Resyncing  bool   // whether a resync has begun and not yet ended
	Sweeping   bool   // whether a sweep is ending the bindings, or removing the links, that the resync did not list
	LastResync binding.Time

	Family    binding.Family
	Vouched   binding.Time // IPv4 only: the source is in doubt after this time, unless the leader vouches again; 0 if no leader ever vouched
	LostUntil binding.Time // IPv4 only: the source is in doubt until this time, because its server may have lost leases before reporting them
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

// adopt sets the family of a source to f. It returns false if the source has bindings or links of the other family. Without this check, the
// lease file of the wrong server would be a resync that ends all leases of the source.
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

// Sources returns every source that has ever reported, sorted by number.
func (s *Store) Sources() []Source {
	out := make([]Source, len(s.sources))
	for i, src := range s.sources {
		out[i] = Source{src.name, src.number, src.bindings, src.resyncing, src.sweeping || s.retiring(src), src.lastResync, src.family, src.trust.vouched, src.trust.lostUntil}
	}
	return out
}

// Sweeping returns the sorted names of the sources that have an unfinished sweep.
func (s *Store) Sweeping() []string {
	var out []string
	for _, src := range s.sources {
		if src.sweeping || s.retiring(src) {
			out = append(out, src.name)
		}
	}
	slices.Sort(out)
	return out
}

// BeginResync begins a resync of the source with the given name. Bindings that the source does not send again before EndResync are swept.
// BeginResync cancels an earlier resync if that resync, or its sweep, has not finished. If the argument links is true, the source also
// sends all its link definitions. From format level 6 on, BeginResync calls BeginStatement, with an empty Agent, Epoch and Memory.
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

// EndResync ends the resync of the source with the given name. Links that the resync did not list are removed at once. Bindings that the
// resync did not list are removed later by Maintain, a part at a time. EndResync does nothing if no resync is in progress.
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

// regenerate frees all generation numbers: it moves all bindings of the source to generation 0, which becomes the current one.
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
