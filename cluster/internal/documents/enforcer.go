package documents

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/leasehold/leasehold/cluster/internal/routine"
	"github.com/leasehold/leasehold/fsm"
)

// Store is a state machine that keeps documents.
type Store interface {
	Document(fsm.DocumentKind) fsm.Document
	DocumentsChanged() <-chan struct{}
}

// All has one document of each kind.
type All = [fsm.DocumentKinds]fsm.Document

// AllOf returns the newest documents of a store.
func AllOf(s Store) (all All) {
	for kind := range fsm.DocumentKinds {
		all[kind] = s.Document(kind)
	}
	return all
}

// Enforcer knows which documents are in force. Its methods may be called from any goroutine.
type Enforcer struct {
	store   Store
	log     *slog.Logger
	enforce [fsm.DocumentKinds]func(fsm.Document) error
	inForce [fsm.DocumentKinds]atomic.Uint64 // versions
	done    *routine.Signal                  // a version has come in force

	assume   func(All) error
	assuming chan struct{} // full while assume is called
	assumes  atomic.Bool   // whether documents are in force that may never be committed
	caughtUp bool          // whether DropAssumed was called; guarded by assuming
}

// New returns an Enforcer. assume is cluster.Deps.AssumeDocuments, and may be nil. New starts nothing.
func New(store Store, assume func(All) error, log *slog.Logger) *Enforcer {
	return &Enforcer{store: store, log: log, done: routine.NewSignal(), assume: assume, assuming: make(chan struct{}, 1)}
}

// Newest returns the newest version of a document that this node has applied.
func (e *Enforcer) Newest(kind fsm.DocumentKind) fsm.Document { return e.store.Document(kind) }

// Register sets the function that puts documents of a kind in force. Call it before Run.
func (e *Enforcer) Register(kind fsm.DocumentKind, enforce func(fsm.Document) error) {
	e.enforce[kind] = enforce
}

// Versions returns the version of each kind that is in force.
func (e *Enforcer) Versions() (versions [fsm.DocumentKinds]uint64) {
	for kind := range versions {
		versions[kind] = e.inForce[kind].Load()
	}
	return versions
}

// Run puts each new document in force until ctx ends.
func (e *Enforcer) Run(ctx context.Context) {
	for {
		changed := e.store.DocumentsChanged()
		for kind := range fsm.DocumentKinds {
			d := e.store.Document(kind)
			if d.Version == e.inForce[kind].Load() {
				continue
			}
			if e.enforce[kind] != nil {
				if err := e.enforce[kind](d); err != nil {
					e.log.Error("cannot put a change of the cluster's rules in force", "version", d.Version, "error", err)
				}
			}
			e.inForce[kind].Store(d.Version)
			e.done.Notify()
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// InForce reports whether all documents that this node has applied are in force, and no others.
func (e *Enforcer) InForce() bool {
	for kind := range fsm.DocumentKinds {
		if e.inForce[kind].Load() < e.Newest(kind).Version {
			return false
		}
	}
	return !e.assumes.Load()
}

// Wait waits until all documents that this node had applied before the call are in force.
func (e *Enforcer) Wait(ctx context.Context) error {
	for kind := range fsm.DocumentKinds {
		for version := e.Newest(kind).Version; ; {
			done := e.done.Next()
			if e.inForce[kind].Load() >= version {
				break
			}
			select {
			case <-done:
			case <-ctx.Done():
				return fmt.Errorf("wait until the cluster's rules are in force: %w", context.Cause(ctx))
			}
		}
	}
	return nil
}

// Assume puts documents in force that a node has read from its own log, and that may never be committed. After DropAssumed it does nothing.
func (e *Enforcer) Assume(all All) error {
	e.assuming <- struct{}{}
	defer func() { <-e.assuming }()
	if e.caughtUp || e.assume == nil {
		return nil
	}
	e.assumes.Store(true)
	if err := e.assume(all); err != nil {
		return fmt.Errorf("put the cluster's rules in force: %w", err)
	}
	return nil
}

// DropAssumed leaves only committed documents in force. Call it when Raft's state has caught up.
func (e *Enforcer) DropAssumed() {
	e.assuming <- struct{}{}
	defer func() { <-e.assuming }()
	e.caughtUp = true
	if !e.assumes.Load() {
		return
	}
	if err := e.assume(All{}); err != nil {
		e.log.Error("cannot put the cluster's rules in force", "error", err)
	}
	e.assumes.Store(false)
}
