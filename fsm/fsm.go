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
	"github.com/leasehold/leasehold/internal/leaseevent"
)

// Config holds the logger, the callbacks and the feed size of a state machine. Only Convert affects the result of applying an entry.
type Config struct {
	Logger *slog.Logger // nil disables logging
	// Applied is called on Raft's goroutine after every batch of entries and after a restore, with the newest applied index and the cluster
	// time. It may be nil.
	Applied func(index uint64, clock binding.Time)
	// Halt is called with an *EntryError when a log entry cannot be applied. Halt must stop the process and must not return. If Halt
	// returns, or is nil, the state machine panics.
	Halt func(error)
	// Diverged is called on Raft's goroutine, with a *DivergedError, for each checkpoint entry that differs from this node's checkpoint.
	// After such a call, the node must not serve any data from the state machine. If Diverged is nil, the state machine panics instead.
	Diverged func(error)
	// FeedSize is the number of recent changes that FSM.Feed keeps in memory; 0 means watch.DefaultSize. The size affects only readers on
	// this node. A reader that needs older changes gets them from the store.
	FeedSize int
	// Events gets what happens to leases, for readers on this node, once FSM.KeepsEvents is true. It may be nil.
	Events *leaseevent.Log
	// Convert lets the state machine read snapshots and log entries from below FloorLevel. Only one node of a cluster may convert, and only offline. The
	// caller must call FSM.Succeed afterwards.
	Convert bool
}

// FSM is the state machine. Raft calls Apply, ApplyBatch, Snapshot and Restore from one goroutine. All other methods may be called from any
// goroutine.
type FSM struct {
	config Config
	store  atomic.Pointer[store.Store] // replaced by Restore
	feed   *watch.Feed

	// Only Raft's goroutine uses these fields.
	term      uint64
	applied   uint64           // index of the newest entry in the state
	changes   []binding.Change // a buffer for decoded changes, reused for every log entry
	unpacker  unpacker
	restored  uint64 // the number of the newest change in the restored snapshot
	converted bool   // whether a log entry from below FloorLevel may have changed a lease
	chain     uint64 // the rolling hash of the applied commands

	mu       sync.Mutex // guards the next four fields; Raft's goroutine may read them without it
	settings Settings
	sources  sources
	mark     Checkpoint // the newest checkpoint
	covered  uint64     // weight of the entries between the newest checkpoint and the previous one

	documents  atomic.Pointer[documents]
	level      atomic.Uint32
	raisedAt   atomic.Uint64 // the log index that RaisedAt returns
	news       atomic.Uint64 // weight of the entries applied since the newest checkpoint
	changed    atomic.Uint64 // see Changed
	clock      atomic.Int64
	maintained atomic.Int64 // time of the newest tick that finished all due work; 0 while work is left
	ended      atomic.Int64 // time of the newest tick that was allowed to end leases
	waiters    waiters

	keepsEvents atomic.Bool
}

var _ raft.BatchingFSM = (*FSM)(nil)

// New returns a state machine that has applied no log entry.
func New(config Config) *FSM {
	if config.Logger == nil {
		config.Logger = slog.New(slog.DiscardHandler)
	}
	f := &FSM{config: config, sources: sources{}, feed: watch.New(config.FeedSize), unpacker: unpacker{room: make([]byte, MaxEntry)}}
	f.level.Store(firstLevel)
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

// Wait blocks until the log entry with this index, or a later one, has been applied. A View taken afterwards contains the entry. If ctx
// ends first, the error wraps context.Cause(ctx).
func (f *FSM) Wait(ctx context.Context, index uint64) error { return f.waiters.wait(ctx, index) }

// View returns the state after the newest applied entry. The caller must call Release on it.
func (f *FSM) View() *store.View { return f.store.Load().View() }

// Feed returns the feed of the changes that this node applies. The changes of a batch of log entries are published together, after the
// whole batch is applied. So a change may appear in a view before it appears in the feed, but never the other way round.
func (f *FSM) Feed() *watch.Feed { return f.feed }

// Clock returns the cluster time after the newest applied entry (RFC 7653 BASE_TIME), or 0 before the first entry.
func (f *FSM) Clock() binding.Time { return binding.Time(f.clock.Load()) }

// Settings returns the cluster's settings, or the zero value if the cluster has not been created yet.
func (f *FSM) Settings() Settings {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.settings.clone()
}

// Session returns the sequence number of the newest applied batch in a source's epoch. The result known is false if the state machine has
// no record of the epoch.
func (f *FSM) Session(name string, epoch uint64) (applied uint64, known bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.sources.applied(name, epoch)
}

// MaintenanceDue reports whether a tick is due. A tick is due if there is unfinished work, or one second of cluster time after the last
// tick that finished all work.
func (f *FSM) MaintenanceDue() bool {
	done := f.maintained.Load()
	return done == 0 || f.clock.Load() >= done+maintainEvery
}

// Ended returns the cluster time of the last tick that was allowed to expire leases, or 0 if that time is unknown. The result can be
// earlier than Clock: a leader may postpone expiry while it waits for sources to report renewals, and cluster time advances meanwhile.
func (f *FSM) Ended() binding.Time { return binding.Time(f.ended.Load()) }

// maintainEvery is the interval between checks for due work, in milliseconds of cluster time.
const maintainEvery = 1000

// Changed returns the number of changes, including ends, that have taken effect since the node started. The counter is not replicated.
func (f *FSM) Changed() uint64 { return f.changed.Load() }

// Conflicts returns the bindings about which sources disagree, as far as this node has seen. The list is not replicated, and is empty after
// Restore.
func (f *FSM) Conflicts() store.Conflicts { return f.store.Load().Conflicts() }

// ConflictTotals returns the number of conflicts between sources since the node started, by kind.
func (f *FSM) ConflictTotals() map[binding.ConflictKind]uint64 {
	return f.store.Load().ConflictTotals()
}

// Comparisons returns one store.Comparison for each agent of the source. A Comparison counts the stored bindings that the agent's newest
// resync did not list. The counts are not replicated.
func (f *FSM) Comparisons(source string) []store.Comparison {
	return f.store.Load().Comparisons(source)
}

// Passed counts the bindings of a source that were transferred instead of ended. A binding is transferred if another source or agent has
// also reported it. The counts are not replicated, and begin at 0 when the node starts or restores a snapshot.
func (f *FSM) Passed(source string) store.Passed { return f.store.Load().Passed(source) }

// SourceState is the status of one source in the state machine.
type SourceState struct {
	Name       string
	Bindings   uint64       // number of active bindings that the source owns
	Resyncing  bool         // whether a resync has begun and not yet ended
	Sweeping   bool         // whether a sweep is ending the bindings that the resync did not list
	LastBatch  binding.Time // cluster time of the source's newest batch
	LastResync binding.Time // cluster time at which the newest complete resync ended; 0 if no resync was completed
	Epochs     []EpochState // the epochs that the state machine remembers, sorted by last activity, oldest first

	Family    binding.Family
	LostUntil binding.Time // IPv4 only: the server may have lost leases that stay valid until this time; see store.Source
}

// EpochState is the progress of one epoch (one run of a source's feeder).
type EpochState struct {
	Epoch   uint64
	Applied uint64 // sequence number of the newest applied batch
}

// Sources returns every source that has sent data, sorted by name. A source that was removed with `leasehold sources forget --all` stays in
// the list until its leases have ended.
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
			Family: k.Family, LostUntil: k.LostUntil}
		for _, e := range src.epochs {
			s.Epochs = append(s.Epochs, EpochState{e.epoch, e.applied})
		}
		out = append(out, s)
	}
	slices.SortFunc(out, func(a, b SourceState) int { return cmp.Compare(a.Name, b.Name) })
	return out
}
