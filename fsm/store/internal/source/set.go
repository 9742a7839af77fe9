package source

import (
	"math"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/fsm/link"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
	"github.com/leasehold/leasehold/internal/leaseevent"
)

// Context is what all parts of the store know while a log entry is applied.
type Context struct {
	Index  uint64       // of the log entry
	Clock  binding.Time // cluster time
	Level  level.Switches
	Links  *link.Table
	Events *leaseevent.Log // nil if nobody reads events
}

// Set holds all sources. One goroutine writes it. Readers use a View.
type Set struct {
	*Context
	All      []*Source // in the order of their numbers
	ByName   map[string]*Source
	Ledger   record.Ledger // points into the sources
	Grace    binding.Time  // how long an overdue lease is kept, in milliseconds
	contests contests
	retired  bool // see TakeRetired
}

// NewSet returns a set without sources.
func NewSet(c *Context) *Set {
	return &Set{Context: c, ByName: map[string]*Source{}, Grace: binding.Time(formerGrace.Milliseconds())}
}

// Source is what is known of one source of leases: a DHCP server, or several that share their leases.
type Source struct {
	record.Counts
	Name   string
	Number uint16         // from 1
	Family binding.Family // of its leases and links: see Set.AdoptFamily

	Trust    trust        // of an IPv4 source
	Proof    completeness // its agents, and up to when they have seen their servers
	Coverage coverage     // for events

	resyncs           []resync     // in the order of their begins. Views share the slice, so clone it before a change
	DefaultGeneration uint8        // the generation of sessions that have made no resync
	Resyncing         bool         // whether a resync is open
	LastResync        binding.Time // when the newest resync ended

	Sweeping   bool
	Swept      record.EntryKey // how far the sweep has come
	sweepRules *[256]sweepRule // what the sweep does, by generation; nil: it ends all but the default generation
	forgets    []pendingForget // the Forget requests that the sweep applies to facts without a generation; never modify this slice in place

	// For operators, and in no snapshot.
	Passed      Passed
	comparing   []*comparison      // the counts of the running sweep, by agent
	Comparisons map[string]counted // the counts of finished sweeps, by agent

	// Only set in a View.
	linkless bool // it is an IPv4 source that defines no link
	retiring bool // it has retired links that are not removed yet
}

// FindOrAdd finds a source by name, or numbers a new one; nil when there are no more numbers.
func (s *Set) FindOrAdd(name string) *Source {
	if src, ok := s.ByName[name]; ok {
		return src
	}
	if len(s.All) == math.MaxUint16 {
		return nil
	}
	src := &Source{Name: name, Number: uint16(len(s.All) + 1), Counts: record.NewCounts()}
	s.Ledger = append(s.Ledger, &src.Counts)
	s.All = append(s.All, src)
	s.ByName[name] = src
	return src
}

// At returns the source with this number, which must exist.
func (s *Set) At(number uint16) *Source { return s.All[number-1] }

// AdoptFamily sets the family of a source to f. It returns false if the source has bindings or links of the other family. Without this check, the
// lease file of the wrong server would be a resync that ends all leases of the source.
func (s *Set) AdoptFamily(src *Source, f binding.Family) bool {
	switch {
	case f == src.Family || f == binding.AnyFamily:
	case s.HasFamily(src):
		return false
	default:
		src.Family, src.Trust = f, trust{}
	}
	return true
}

// HasFamily reports whether a source has leases, claims or links, which fix its family.
func (s *Set) HasFamily(src *Source) bool {
	return *src.LeasesByGeneration != [256]uint32{} || s.Links.Defines(src.Name)
}

// Passed counts the bindings of a source that a sweep transferred instead of ending them. A binding is transferred if another source or
// agent has also reported it.
type Passed struct {
	Sources uint64 // number of bindings that were transferred to another source
	Agents  uint64 // number of bindings that were transferred to another agent of the same source
}
