package cluster

import (
	"context"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
)

// carried is cluster time at an instant when the node was proven up to date. The node's monotonic clock measures the time since then.
type carried struct {
	clock binding.Time
	at    time.Duration
}

// carryTime records cluster time. It is called only when the node has just proved that it is up to date, because an entry that is replayed
// from the log may be days old.
func (n *Node) carryTime() { n.carried.Store(&carried{clock: n.Now(), at: n.instant()}) }

// carriedTime is cluster time by the node's monotonic clock, whether there is a leader or not. 0: the node was not up to date since
// it started, so it cannot know how much time has passed since the last entry.
func (n *Node) carriedTime() binding.Time {
	c := n.carried.Load()
	if c == nil || n.divergence() != nil {
		return 0
	}
	return c.clock.Add(n.instant() - c.at)
}

// beginClock starts the clock of a new term, and reports whether its starting time is settled. A leader that has kept running knows from its
// monotonic clock how much time has passed since the last entry, and asks no other node. If the log has no timestamp yet, the leader waits
// until the other nodes have reported their clocks.
func (n *Node) beginClock(ctx context.Context) (settled bool) {
	n.jump.Store(nil)
	n.overdue.Store(nil)
	n.outageEnd.Store(0)
	now := n.carriedTime()
	n.proposer.begin(max(now, n.sm.Clock()), n.instant())
	n.clockOpen.Store(now == 0)
	if now > 0 {
		n.beginTime(max(now, n.sm.Clock()))
		return true
	}
	for ctx.Err() == nil {
		settled = n.settleClock(ctx)
		if settled || n.sm.Clock() > 0 {
			return settled
		}
		pause(ctx, retryPause)
	}
	return false
}

// settleClock sets the starting time of the term for a leader whose process has just started. If any member has kept running, that member's
// cluster time is used, and wall clocks are ignored. If all members were down at once, the voters' median wall clock is used, provided that a
// majority agrees on it and it is later than the log's last timestamp; otherwise that timestamp is used. It returns false if too few voters
// have answered. The caller then retries, so that cluster time does not lag behind for days.
func (n *Node) settleClock(ctx context.Context) (settled bool) {
	members, _, err := n.configuration()
	if err != nil {
		return false
	}
	var walls []wallReport
	var now binding.Time
	voters := 0
	answers := n.askClocks(ctx, members, true)
	at := n.instant()
	for _, a := range answers {
		if a.carried > 0 {
			now = max(now, a.carried.Add(at-a.wall.at))
		}
		if a.voter {
			walls = append(walls, a.wall)
		}
	}
	for _, s := range members {
		if s.Suffrage == raft.Voter {
			voters++
		}
	}
	last := n.sm.Clock()
	if now == 0 {
		median, v := compareWallClocks(walls, voters, n.cfg.ClockMaxStep, at)
		switch {
		case v == unheard:
			return false
		case v == agreed || last == 0:
			now = median
			n.jumped(last, median)
		default:
			n.log.Error("the voters' wall clocks disagree after all nodes were down; cluster time continues from the last log entry: check the time service of the nodes",
				"max_step", n.cfg.ClockMaxStep, "median", median, "last", last)
		}
	}
	n.beginTime(max(now, last))
	n.proposer.adjust(func(s *stamper) { s.step(now, at) })
	n.clockOpen.Store(false)
	n.changed.notify()
	return true
}

// jump records how far wall clocks alone have moved cluster time, and how many leases expired because of that.
type jump struct {
	from, to binding.Time
	ended    uint64
}

// jumped records that wall clocks have moved cluster time forward. ticked then counts the leases that expire because of the jump.
func (n *Node) jumped(from, to binding.Time) {
	if from > 0 && to > from {
		n.jump.Store(&jump{from: from, to: to})
	}
}

// ticked counts the leases that a tick ended. After a jump of cluster time it logs the jump once all leases that it ends are gone.
func (n *Node) ticked(ctx context.Context, r fsm.Result) {
	j := n.jump.Load()
	if j == nil || r.Clock < j.to {
		return
	}
	if j.ended += r.Counts.Expired; r.More {
		return
	}
	n.jump.Store(nil)
	level := slog.LevelInfo
	if j.to.Sub(j.from) > n.cfg.ClockMaxStep {
		level = slog.LevelWarn
	}
	n.log.Log(ctx, level, "all nodes were down; cluster time continues from the voters' wall clocks",
		"forward", j.to.Sub(j.from), "last_entry", time.UnixMilli(int64(j.from)).UTC(), "leases_ended", j.ended)
}

// WallOffset returns this node's wall clock minus cluster time, or 0 before any log entry was applied.
func (n *Node) WallOffset() time.Duration {
	now := n.Now()
	if now == 0 {
		return 0
	}
	return readWall(n.deps.Wall()).Sub(now)
}
