package input

import (
	"context"
	"time"

	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// Roles says which roles the inputs of a source fill. It is set once, at the start.
type Roles struct {
	Journal bool
	Lister  bool // there is an Asker too
	Pusher  bool
}

// CanResync reports whether any input makes resyncs.
func (r Roles) CanResync() bool { return r.Journal || r.Lister }

// Send passes a message to the sender. It blocks while the cluster is slow, and fails only when ctx ends.
type Send func(context.Context, Message) error

// Reader is an input that makes resyncs.
type Reader interface {
	// Read begins with a resync, and makes another one soon after each signal on requests. It retries after a temporary error, which Problems
	// reports meanwhile. It returns when ctx ends, or with an error that needs a new start.
	Read(ctx context.Context, requests <-chan struct{}, send Send) error
	// Problems returns the current problems of the input. It is safe for concurrent use.
	Problems() problem.List
}

// Journal is a Reader that also sends every change, in Kea's order. Its resyncs end missing leases only if there is no Lister.
type Journal interface {
	Reader
	// CatchUp reports whether the Journal has sent every change that Kea made before the call. queried means that a query waits for the result.
	CatchUp(ctx context.Context, queried bool) bool
	// IsElsewhere reports whether Kea may keep its leases in another database than that of Begin.Database. It is safe for concurrent use.
	IsElsewhere() bool
	// IsUnwritten reports whether Kea runs without writing its lease file. It is safe for concurrent use.
	IsUnwritten() bool
	// NoteListed is given the newest transaction of each Snapshot of the Lister. A Journal that lacks it may not be Kea's.
	NoteListed(transaction int64)
}

// Lister is a Reader that sends the leases that Kea itself lists. Beside a Journal, each call of Read makes one resync and returns.
type Lister interface {
	Reader
	// Hurry brings the scheduled resync forward.
	Hurry()
	// NoteSent is given each lease, or end, that the cluster gets outside of a list. So the Lister knows which leases a list would end.
	NoteSent(r *record.Row)
}

// Asker asks Kea for single leases.
type Asker interface {
	// Ask queues a question. It returns false if the queue is full.
	Ask(q Question) bool
	// Run sends the Answer to each question, until ctx ends.
	Run(ctx context.Context, send Send)
	// CheckKeys asks at once for the keys of a DHCPv4 query. It returns the keys that Kea has answered in time, and their leases.
	CheckKeys(ctx context.Context, keys *ingestv1.Keys) (checked *ingestv1.Keys, found []Snapshot)
}

// Pusher receives changes that Kea sends by itself. They may be out of order, and some may be lost.
type Pusher interface {
	// Ready signals that Take has pushes.
	Ready() <-chan struct{}
	// Take returns the waiting pushes, in the order of arrival.
	Take() []*Push
	// Release frees the room of a push. Either the cluster has acknowledged it, or it is dropped.
	Release(p *Push, acknowledged bool)
	// Stalled reports whether a push has timed out, and the cluster has acknowledged none since.
	Stalled() bool
	// HasTwoSenders reports whether both servers of an HA pair push to this agent.
	HasTwoSenders() bool
	// CompleteUntil returns the time up to which Take has returned every lease that Kea has given to a client; zero: there is no such time.
	CompleteUntil() time.Time
	// Problems returns the current problems of the input. It is safe for concurrent use.
	Problems() problem.List
}

// CountKeys returns the number of keys of all kinds.
func CountKeys(k *ingestv1.Keys) int {
	return len(k.GetAddresses()) + len(k.GetHardwareAddresses()) + len(k.GetClientIds())
}
