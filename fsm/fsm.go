package fsm

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/watch"
)

// Config is what a state machine needs: a logger, and functions that it calls. Nothing in it decides what an entry does.
type Config struct {
	Logger *slog.Logger // nil: silent
	// Applied is called on Raft's goroutine after every batch of entries and after a restore, with the newest applied index and
	// the closed time; it may be nil.
	Applied func(index uint64, clock binding.Time)
	// Halt is called for an entry that cannot be applied, with an *EntryError. It must stop the process and not return; if it
	// does return, or is nil, the state machine panics.
	Halt func(error)
	// Diverged is called, on Raft's goroutine, for a checkpoint that this state machine does not agree with, with a
	// *DivergedError, each time. When it returns nothing may be served from the state machine; without it the state
	// machine panics.
	Diverged func(error)
	// FeedSize is how many of the newest changes Feed keeps; 0 is watch.DefaultSize. It decides only from where readers on this
	// node read what came before.
	FeedSize int
}

// FSM is the state machine. Raft calls Apply, ApplyBatch, Snapshot and Restore from one goroutine; all other methods may be
// called from any.
type FSM struct {
	config Config
	store  atomic.Pointer[store.Store] // another one after Restore
	feed   *watch.Feed

	// Of Raft's goroutine alone.
	term     uint64
	applied  uint64           // index of the newest entry in the state
	changes  []binding.Change // reused by every entry
	unpacked []byte           // the same, for the payload of compressed changes
	chain    uint64           // the rolling hash of the commands applied; 0 at a level without

	mu       sync.Mutex // held to write what follows, and to read it elsewhere than on Raft's goroutine
	settings Settings
	sources  sources
	mark     Checkpoint // the newest
	covered  uint64     // the weight of what was applied between it and the one before

	documents  atomic.Pointer[documents]
	level      atomic.Uint32
	news       atomic.Uint64 // the weight of what was applied since the newest checkpoint
	changed    atomic.Uint64 // see Changed
	clock      atomic.Int64
	maintained atomic.Int64 // the clock of the newest tick that did all that was due; 0 while something is left
	ended      atomic.Int64 // the clock of the newest tick that was to end leases
	waiters    waiters
}

var _ raft.BatchingFSM = (*FSM)(nil)

// New returns a state machine that has applied no log entry.
func New(config Config) *FSM {
	if config.Logger == nil {
		config.Logger = slog.New(slog.DiscardHandler)
	}
	f := &FSM{config: config, sources: sources{}, feed: watch.New(config.FeedSize), unpacked: make([]byte, MaxEntry)}
	f.level.Store(FirstLevel)
	f.setDocuments([DocumentKinds]Document{})
	s := store.New()
	s.SetHistory(DefaultCatchUp)
	s.CollectMarks(f.feed.Size())
	f.store.Store(s)
	return f
}

// Applied returns the index of the newest log entry that the state machine has applied.
func (f *FSM) Applied() uint64 {
	f.waiters.mu.Lock()
	defer f.waiters.mu.Unlock()
	return f.waiters.applied
}

// Wait returns nil once the entry with the index, or a later one, has been applied: a View taken then shows it. If ctx ends
// first the error wraps its cause.
func (f *FSM) Wait(ctx context.Context, index uint64) error { return f.waiters.wait(ctx, index) }

// View is the state after the newest applied entry. Release must be called on it.
func (f *FSM) View() *store.View { return f.store.Load().View() }

// Feed reports the changes that are applied here. Entries that Raft hands over together are reported together, when all are
// applied, so a view may show changes before the feed has them, never after.
func (f *FSM) Feed() *watch.Feed { return f.feed }

// Clock is the closed time: the state machine's clock after the newest applied entry (RFC 7653 BASE_TIME); 0 before the first.
func (f *FSM) Clock() binding.Time { return binding.Time(f.clock.Load()) }

// Settings are the cluster's settings; zero before it was founded.
func (f *FSM) Settings() Settings {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.settings.clone()
}

// Session is the newest applied batch of a source's epoch; known is false for an epoch that the state machine does not
// remember.
func (f *FSM) Session(name string, epoch uint64) (applied uint64, known bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.sources.applied(name, epoch)
}

// MaintenanceDue reports whether a tick is due: a second of cluster time has passed since everything due was done, or something
// was left to do.
func (f *FSM) MaintenanceDue() bool {
	done := f.maintained.Load()
	return done == 0 || f.clock.Load() >= done+maintainEvery
}

// Ended is the cluster time at which a leader last ended what had run out. A leader that waits for renewals ends nothing, though cluster time goes
// on. 0: it is not known.
func (f *FSM) Ended() binding.Time { return binding.Time(f.ended.Load()) }

// maintainEvery is after how many milliseconds of cluster time it is worth looking whether something is due.
const maintainEvery = 1000

// Changed counts the changes that have taken effect since the node began, ends included. It is no part of the replicated state.
func (f *FSM) Changed() uint64 { return f.changed.Load() }

// Conflicts is the bindings about which sources disagree, as far as this state machine has seen it: it is no part of the replicated
// state, and starts again with Restore.
func (f *FSM) Conflicts() store.Conflicts { return f.store.Load().Conflicts() }

// ConflictTotals counts the disagreements between sources of each kind that this state machine noted since the node began.
func (f *FSM) ConflictTotals() map[binding.ConflictKind]uint64 {
	return f.store.Load().ConflictTotals()
}

// Comparisons is what the newest full statement of each agent of the source lacked, as this node has seen it: it is no part of the replicated
// state.
func (f *FSM) Comparisons(source string) []store.Comparison {
	return f.store.Load().Comparisons(source)
}

// Passed is how many bindings of a source have passed to other sources or agents that also had them, instead of ending. It counts what this node has
// applied since it started or restored a snapshot: it is no part of the replicated state.
func (f *FSM) Passed(source string) store.Passed { return f.store.Load().Passed(source) }

// SourceState is what the state machine knows of a source.
type SourceState struct {
	Name       string
	Bindings   uint64       // bindings in force that it owns
	Resyncing  bool         // between the begin and the end of a full resync
	Sweeping   bool         // what the resync no longer had is being removed
	LastBatch  binding.Time // the clock of its newest batch
	LastResync binding.Time // the clock at which its newest complete resync ended; 0 for never
	Epochs     []EpochState // oldest first, by their newest batch

	Family    binding.Family
	Vouched   binding.Time // of an IPv4 source: see store.Source
	LostUntil binding.Time // likewise
}

// EpochState is how far one run of a source's feeder has got.
type EpochState struct {
	Epoch   uint64
	Applied uint64 // sequence of its newest applied batch
}

// Sources is every source that has reported, by name. After `leasehold sources forget --all` a source is listed until its leases have ended.
func (f *FSM) Sources() []SourceState {
	v := f.View()
	defer v.Release()
	known := map[string]store.Source{}
	f.mu.Lock()
	defer f.mu.Unlock()
	var out []SourceState
	for _, s := range v.Sources() {
		known[s.Name] = s
		if _, reports := f.sources[s.Name]; !reports && s.Sweeping {
			out = append(out, SourceState{Name: s.Name, Bindings: s.Bindings, Sweeping: true, LastResync: s.LastResync})
		}
	}
	for name, src := range f.sources {
		k := known[name]
		s := SourceState{Name: name, Bindings: k.Bindings, Resyncing: k.Resyncing, Sweeping: k.Sweeping, LastBatch: src.last, LastResync: k.LastResync,
			Family: k.Family, Vouched: k.Vouched, LostUntil: k.LostUntil}
		for _, e := range src.epochs {
			s.Epochs = append(s.Epochs, EpochState{e.epoch, e.applied})
		}
		out = append(out, s)
	}
	slices.SortFunc(out, func(a, b SourceState) int { return cmp.Compare(a.Name, b.Name) })
	return out
}
