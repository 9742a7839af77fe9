package leader

import (
	"context"

	"github.com/leasehold/leasehold/cluster/internal/routine"
	"github.com/leasehold/leasehold/fsm"
)

// maintain proposes ticks. It proposes one when the log has been idle for a while, so that cluster time advances. It proposes them repeatedly
// while bindings are due to be expired, swept or pruned. After each such tick it pauses for as long as the tick took: otherwise a slightly
// slower follower would fall ever further behind, and its relays would wait.
func (t *term) maintain(ctx context.Context) {
	for {
		t.awaitAgents(ctx)
		idle := t.idleFor()
		rest, began := max(t.cfg.TickInterval-idle, t.cfg.TickInterval/4), t.replica.Instant()
		if (idle >= t.cfg.TickInterval || t.sm.MaintenanceDue()) && t.tick(ctx) {
			rest = min(t.replica.Instant()-began, rest)
		}
		if ctx.Err() != nil || !routine.Pause(ctx, rest) {
			return
		}
	}
}

// tick proposes the cluster time. That also ends expired leases, unless the term still awaits something. It returns true if more leases are to
// be ended.
func (t *term) tick(ctx context.Context) (more bool) {
	limit := t.maintainLimit()
	r, err := t.commit(ctx, fsm.AppendTick(nil, limit))
	if err != nil {
		if ctx.Err() == nil {
			t.log.Debug("cannot commit the cluster time; retrying", "error", err)
			routine.Pause(ctx, routine.RetryPause)
		}
		return false
	}
	if limit > 0 {
		t.clock.Ticked(ctx, r)
	}
	return r.More
}

// maintainLimit is how many entries of the store a tick of the leader may expire, sweep or prune now.
func (t *term) maintainLimit() uint32 {
	if t.awaits().what != nothing {
		return 0
	}
	return t.cfg.MaintainLimit
}
