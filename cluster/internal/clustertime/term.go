package clustertime

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
)

// SlewInterval is how often a leader calls TermClock.Slew.
const SlewInterval = 5 * time.Second

// TermClock is the clock of one leader's term. Stamp may be called from any goroutine; each other method from one at a time.
type TermClock struct {
	keeper     *Keeper
	jump       atomic.Pointer[jump] // nil once it is logged
	wrongWalls string               // the voters that were last logged as far from cluster time

	mu     sync.Mutex
	stamps *stamper
}

// Start is the time with which a term begins.
type Start struct {
	Time binding.Time
	at   time.Duration
}

// BeginTerm returns the clock of a new term. A node that has kept running knows how much time has passed since the last entry. After a restart,
// known is false: the clock then continues from the last entry until the caller has called FindStart and Set.
func (k *Keeper) BeginTerm() (c *TermClock, start Start, known bool) {
	carried := k.Carried()
	var lag time.Duration
	if carried > 0 { // the other voters may tell the time only after the first leases have come
		lag = k.carried.Load().lag(k.Wall(), k.replica.Instant())
	}
	start = Start{Time: max(carried.Add(lag), k.sm.Clock()), at: k.replica.Instant()}
	stamps := newStamper(start.Time, start.at)
	stamps.madeUp = lag
	return &TermClock{keeper: k, stamps: stamps}, start, carried > 0
}

// Stamp returns the time for a log entry. It never runs backward.
func (c *TermClock) Stamp() binding.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stamps.stamp(c.keeper.replica.Instant())
}

// Set moves the clock forward to the start of the term.
func (c *TermClock) Set(start Start) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stamps.step(start.Time, start.at)
}

// FindStart asks the members what time it is. ok is false if too few voters have answered. It takes the first of these that it gets:
//
//  1. The time that a member has carried. Wall clocks are then ignored.
//  2. The voters' median wall clock, if a majority agrees on it and it is later than the last entry.
//  3. The time of the last entry.
func (c *TermClock) FindStart(ctx context.Context) (_ Start, ok bool) {
	k := c.keeper
	members, _, err := k.replica.Configuration()
	if err != nil {
		return Start{}, false
	}
	var walls []wallReport
	var now binding.Time
	answers := k.askClocks(ctx, members, true)
	at := k.replica.Instant()
	for _, a := range answers {
		if a.Clock > 0 {
			now = max(now, a.Clock.Add(at-a.At))
		}
		if a.Server.Suffrage == raft.Voter {
			walls = append(walls, wallOf(a))
		}
	}
	voters := 0
	for _, s := range members {
		if s.Suffrage == raft.Voter {
			voters++
		}
	}
	last := k.sm.Clock()
	if now == 0 {
		median, v := compareWallClocks(walls, voters, k.cfg.ClockMaxStep, at)
		switch {
		case v == unheard:
			return Start{}, false
		case v == agreed || last == 0:
			now = median
			if last > 0 && median > last {
				c.jump.Store(&jump{from: last, to: median})
			}
		default:
			k.log.Error("the voters' wall clocks disagree after all nodes were down; cluster time continues from the last log entry: check the time service of the nodes",
				"max_step", k.cfg.ClockMaxStep, "median", median, "last", last)
		}
	}
	return Start{Time: max(now, last), at: at}, true
}

// jump records how far wall clocks alone have moved cluster time, and how many leases expired because of that.
type jump struct {
	from, to binding.Time
	ended    uint64
}

// Ticked counts the leases that a tick ended. After a jump of cluster time it logs the jump once all leases that it ends are gone.
func (c *TermClock) Ticked(ctx context.Context, r fsm.Result) {
	j := c.jump.Load()
	if j == nil || r.Clock < j.to {
		return
	}
	j.ended += r.Counts.Expired
	if r.More {
		return
	}
	c.jump.Store(nil)
	level := slog.LevelInfo
	if j.to.Sub(j.from) > c.keeper.cfg.ClockMaxStep {
		level = slog.LevelWarn
	}
	c.keeper.log.Log(ctx, level, "all nodes were down; cluster time continues from the voters' wall clocks",
		"forward", j.to.Sub(j.from), "last_entry", time.UnixMilli(int64(j.from)).UTC(), "leases_ended", j.ended)
}

// Slew asks the voters for their wall clocks. If a majority agrees, the clock then moves slowly towards their median.
func (c *TermClock) Slew(ctx context.Context) {
	k := c.keeper
	voters, err := k.replica.Voters()
	if err != nil {
		return
	}
	var walls []wallReport
	for _, a := range k.askClocks(ctx, voters, false) {
		walls = append(walls, wallOf(a))
	}
	at := k.replica.Instant()
	median, v := compareWallClocks(walls, len(voters), k.cfg.ClockMaxStep, at)
	if v == unheard {
		return
	}
	early, _ := middleWalls(walls, at) // a step shortens all leases, so one of two clocks must not cause it
	c.mu.Lock()
	c.stamps.catchUp(early, v, k.cfg.ClockMaxStep, at)
	now := c.stamps.follow(median, v, k.cfg.ClockMaxStep, at)
	c.mu.Unlock()
	c.logWallClocks(walls, now, at)
}

// logWallClocks logs which wall clocks are further from cluster time than ClockMaxStep, if they are others than before.
func (c *TermClock) logWallClocks(walls []wallReport, now binding.Time, at time.Duration) {
	var names, offsets []string
	for _, w := range walls {
		if off := w.wall.Add(at - w.at).Sub(now); off.Abs() > c.keeper.cfg.ClockMaxStep {
			names = append(names, w.name)
			offsets = append(offsets, fmt.Sprintf("%s %+.0fs", w.name, off.Seconds()))
		}
	}
	slices.Sort(names)
	slices.Sort(offsets)
	wrong := strings.Join(names, ", ")
	switch {
	case wrong == c.wrongWalls:
	case wrong == "":
		c.keeper.log.Info("all wall clocks agree with cluster time again")
	default:
		c.keeper.log.Warn("wall clocks differ from cluster time; no lease expires because of this, but check the time service of these nodes",
			"wall_clock_minus_cluster_time", strings.Join(offsets, ", "))
	}
	c.wrongWalls = wrong
}
