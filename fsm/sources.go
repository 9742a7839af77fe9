package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
)

// Limits on the sources and epochs that the state machine remembers.
const (
	MaxSources = 1024                  // maximum number of sources in a cluster
	MaxEpochs  = 8 + 2*store.MaxAgents // maximum number of epochs remembered for a source; enough for all its agents to restart at once
)

// ErrTooManySources is returned for a batch from a new source if the cluster already has MaxSources sources.
var ErrTooManySources = errors.New("too many sources")

// ErrTooManyAgents is returned for the resync of a new agent if its source already has store.MaxAgents agents that count.
var ErrTooManyAgents = errors.New("too many agents")

// CheckRoom returns an error that wraps ErrTooManyAgents if the source cannot take the agent that would begin this resync. It may be called from
// any goroutine.
func (f *FSM) CheckRoom(source string, st store.Statement) error {
	if f.store.Load().HasRoomFor(source, st) {
		return nil
	}
	return fmt.Errorf("%w: source %q has %d, which is the limit, so the cluster gets no leases from %q. Use another source name for a new server "+
		"and its partner. If the server was only renamed, retire its old name", ErrTooManyAgents, source, store.MaxAgents, st.Agent)
}

// Deletions returns store.Store.Deletions of the current state.
func (f *FSM) Deletions(source string) map[string]int { return f.store.Load().Deletions(source) }

// makeRoomForEpoch forgets the epoch that has been quiet longest, if the source has no room for another. The current epoch of an agent stays,
// because that agent would begin a new one, and displace the next.
func (f *FSM) makeRoomForEpoch(src *source) {
	if f.Level() < serversLevel {
		src.epochs = src.epochs[max(len(src.epochs)+1-oldMaxEpochs, 0):]
	} else if len(src.epochs) >= MaxEpochs {
		i := slices.IndexFunc(src.epochs, func(e epoch) bool { return !f.store.Load().IsCurrentEpoch(src.name, e.epoch) })
		src.epochs = slices.Delete(src.epochs, i, i+1)
	}
}

// source holds the state of a source's sessions.
type source struct {
	name   string
	epochs []epoch      // in the order of their newest batches in the log
	last   binding.Time // the clock of its newest batch
}

// epoch is the progress of one run of a source's feeder.
type epoch struct {
	epoch   uint64
	applied uint64 // sequence of the newest applied batch
}

// sources holds the session state of all sources, by name. Only the state machine's goroutine changes it.
type sources map[string]*source

// fed returns when any source sent its newest batch; 0: never.
func (s sources) fed() (newest binding.Time) {
	for _, src := range s {
		newest = max(newest, src.last)
	}
	return newest
}

// verdict says whether a feeder's batch is to be applied, or why not.
type verdict struct {
	source    *source // the source of the batch; nil if the batch must not be applied
	duplicate bool
	expected  uint64
	unknown   bool
	err       error
}

// admit decides whether a feeder's batch in the log is the next of its session, and notes that it is applied if so.
func (s sources) admit(w wireSession, makeRoom func(*source)) verdict {
	src := s[string(w.source)]
	at := -1
	if src != nil {
		at = slices.IndexFunc(src.epochs, func(e epoch) bool { return e.epoch == w.epoch })
	}
	if at < 0 {
		switch {
		case w.sequence != 1:
			return verdict{unknown: true}
		case src == nil && len(s) >= MaxSources:
			return verdict{err: fmt.Errorf("source %q: %w: %d are known", w.source, ErrTooManySources, len(s))}
		case src == nil:
			src = &source{name: string(w.source)}
			s[src.name] = src
		}
		makeRoom(src)
		src.epochs = append(src.epochs, epoch{w.epoch, 1})
		return verdict{source: src}
	}
	e := src.epochs[at]
	switch {
	case w.sequence <= e.applied:
		return verdict{duplicate: true}
	case w.sequence != e.applied+1:
		return verdict{expected: e.applied + 1}
	}
	e.applied = w.sequence
	src.epochs = append(slices.Delete(src.epochs, at, at+1), e)
	return verdict{source: src}
}

// applied is the newest batch that the state machine has applied of a source's epoch, if it knows the epoch.
func (s sources) applied(name string, number uint64) (uint64, bool) {
	if src := s[name]; src != nil {
		for _, e := range src.epochs {
			if e.epoch == number {
				return e.applied, true
			}
		}
	}
	return 0, false
}

// append encodes the sources for a snapshot. It writes the number of sources as a varint, and then each source, sorted by name:
//
//	name    its length as a varint, then its octets
//	unused  8 octets
//	clock   8 octets: the cluster time of the source's newest batch
//	epochs  their number as a varint; then, in order, each epoch in 8 octets and its newest sequence number as a varint
func (s sources) append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(s)))
	for _, name := range slices.Sorted(maps.Keys(s)) {
		src := s[name]
		dst = binary.BigEndian.AppendUint64(appendText(dst, name), 0)
		dst = binary.BigEndian.AppendUint64(dst, uint64(src.last))
		dst = binary.AppendUvarint(dst, uint64(len(src.epochs)))
		for _, e := range src.epochs {
			dst = binary.AppendUvarint(binary.BigEndian.AppendUint64(dst, e.epoch), e.applied)
		}
	}
	return dst
}

func parseSources(b []byte) (sources, error) {
	c := newCursor(b)
	s := sources{}
	before := ""
	for range c.count(MaxSources, "number of sources") {
		src := &source{name: string(c.octets(MaxSource, "source name"))}
		c.take(8, "unused octets")
		src.last = binding.Time(c.uint64("time of the newest batch"))
		for range c.count(MaxEpochs, "number of epochs") {
			src.epochs = append(src.epochs, epoch{c.uint64("epoch"), c.uvarint("sequence")})
		}
		if src.name <= before {
			c.fail("order of sources")
		}
		s[src.name], before = src, src.name
	}
	return s, c.err()
}
