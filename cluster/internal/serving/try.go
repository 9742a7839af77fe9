package serving

import (
	"context"
	"time"

	"github.com/leasehold/leasehold/internal/partial"
)

// progress changes when a node gets nearer to being up to date.
type progress struct {
	confirmedAt time.Duration
	applied     uint64
}

// try is a time in which all queries wait for a stale node to catch up.
type try struct {
	from  progress
	until time.Duration // an instant
}

// tryCatchUp is partial.View.CatchUp. After a try that has failed, queries do not wait again until the node makes progress.
func (g *Gate) tryCatchUp(ctx context.Context, patience time.Duration) bool {
	if g.isolated.Load() {
		if _, leader := g.replica.Raft().LeaderWithID(); leader == "" { // a leader's call is the first sign that a line is back
			return false
		}
	}
	now := g.replica.Instant()
	reached := progress{g.reads.ConfirmedAt(), g.sm.Applied()}
	t := g.try.Load()
	if t == nil || t.from != reached {
		t = &try{from: reached, until: now + partial.StreamPatience}
		g.try.Store(t)
	}
	if now >= t.until {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, min(patience, t.until-now))
	defer cancel()
	g.reads.NoteRead()
	return g.reads.CatchUp(ctx) == nil
}
