// Package worldtest provides the data for tests of leasequery servers. It uses the real store of bindings, at a fixed cluster time.
package worldtest

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/partial"
	"github.com/leasehold/leasehold/internal/proof"
	"github.com/leasehold/leasehold/internal/wording"
	"github.com/leasehold/leasehold/protocol/leasequery/leasequerytest"
)

// World is a store that a test fills, and whose views the test can delay or fail.
type World struct {
	*store.Store
	leasequerytest.QuietNode
	duid  []byte
	index uint64 // of the newest log entry

	mu   sync.Mutex
	fail error         // if not nil, View returns this error
	hold chan struct{} // if not nil, View waits until this channel is closed
}

// NewStore returns an empty store at the newest format level. In contrast, store.New returns a store at the oldest supported level.
func NewStore() *store.Store {
	s := store.New()
	s.SetLevel(fsm.MaxLevel)
	return s
}

// New returns a World that answers from s, with the given server DUID.
func New(s *store.Store, duid []byte) *World { return &World{Store: s, duid: duid} }

// Disturb makes later calls of View wait until hold is closed, and then return fail. Either may be nil.
func (w *World) Disturb(fail error, hold chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fail, w.hold = fail, hold
}

// View returns a view of the store, unless Disturb has set an error or ctx ends while View waits.
func (w *World) View(ctx context.Context) (proof.View, error) {
	w.mu.Lock()
	fail, hold := w.fail, w.hold
	w.mu.Unlock()
	if hold != nil {
		select {
		case <-hold:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	if fail != nil {
		return nil, fail
	}
	return w.Store.View(), nil
}

// Latest returns a view of the store.
func (w *World) Latest() proof.View { return w.Store.View() }

// Alone is a World on a node that is cut off.
type Alone struct {
	*World
	EndsWithSuccess bool // see partial.View.Recent
}

// ViewAlone implements partial.Node.
func (a Alone) ViewAlone() partial.View { return AloneView{a.Store.View(), a.Now(), a.EndsWithSuccess} }

// AloneView is a partial.View at a fixed time.
type AloneView struct {
	*store.View
	Time            binding.Time
	EndsWithSuccess bool
}

// Now implements partial.View.
func (v AloneView) Now() binding.Time { return v.Time }

// Reason implements partial.View.
func (AloneView) Reason() string { return wording.PartialAnswer }

// Recent implements partial.View.
func (v AloneView) Recent() bool { return v.EndsWithSuccess }

// Now returns the cluster time, which is always leasequerytest.Now.
func (w *World) Now() binding.Time { return leasequerytest.Now }

// ServerDUID returns the DUID that was passed to New.
func (w *World) ServerDUID() []byte { return w.duid }

// Put applies changes of the source "kea" as one log entry. If any change is invalid, Put applies nothing. Put is not safe for concurrent use.
func (w *World) Put(changes ...binding.Change) error {
	for i := range changes {
		if err := changes[i].Validate(); err != nil {
			return fmt.Errorf("change %d: %w", i, err)
		}
	}
	w.index++
	w.Apply(store.Batch{Index: w.index, Clock: leasequerytest.Now, Source: "kea", Changes: changes})
	return nil
}

// CatchUp implements partial.View.
func (AloneView) CatchUp(context.Context, time.Duration) bool { return false }
