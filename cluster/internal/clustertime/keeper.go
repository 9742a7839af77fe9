package clustertime

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/replica"
	"github.com/leasehold/leasehold/cluster/internal/survey"
	"github.com/leasehold/leasehold/fsm/binding"
)

// Config is the part of cluster.Config that cluster time needs. The fields are documented there.
type Config struct {
	ClockMaxStep, HeartbeatTimeout time.Duration
}

// Machine is what cluster time needs of the state machine.
type Machine interface{ Clock() binding.Time }

// Deps holds the dependencies of a Keeper. All are required.
type Deps struct {
	Replica *replica.Replica
	Survey  *survey.Survey
	Machine Machine
	Clock   *Clock
	Wall    func() time.Time
	Logger  *slog.Logger
}

// Keeper has a node's clocks. Its methods may be called from any goroutine.
type Keeper struct {
	cfg     Config
	replica *replica.Replica
	survey  *survey.Survey
	sm      Machine
	clock   *Clock
	wall    func() time.Time
	log     *slog.Logger

	carried atomic.Pointer[carried]
}

// New returns a Keeper that carries no time yet.
func New(cfg Config, d Deps) *Keeper {
	return &Keeper{cfg: cfg, replica: d.Replica, survey: d.Survey, sm: d.Machine, clock: d.Clock, wall: d.Wall, log: d.Logger}
}

// Now returns cluster time, or 0 before any log entry was applied.
func (k *Keeper) Now() binding.Time { return k.clock.Now() }

// Wall returns the time of the node's wall clock.
func (k *Keeper) Wall() binding.Time { return ReadWall(k.wall()) }

// WallOffset returns this node's wall clock minus cluster time, or 0 before any log entry was applied.
func (k *Keeper) WallOffset() time.Duration {
	now := k.Now()
	if now == 0 {
		return 0
	}
	return k.Wall().Sub(now)
}

// carried is cluster time at an instant when the node was confirmed to be up to date. The node's monotonic clock measures the time since then.
type carried struct {
	clock binding.Time
	at    time.Duration
	// origin is cluster time at the instant 0, by the reading that was least behind. On slow disks an entry is seconds old when it is applied.
	origin binding.Time
}

// Carry records cluster time. Call it only when the node has just been confirmed to be up to date, because an entry that is replayed
// from the log may be days old.
func (k *Keeper) Carry() { k.carried.Store(k.carried.Load().next(k.Now(), k.replica.Instant())) }

// next returns the reading after c, which may be nil.
func (c *carried) next(clock binding.Time, at time.Duration) *carried {
	next := &carried{clock: clock, at: at, origin: clock.Add(-at)}
	if c != nil {
		next.origin = max(next.origin, c.origin)
	}
	return next
}

// lag returns how far the reading is behind at the instant at. Earlier readings and the wall clock must both show it.
func (c *carried) lag(wall binding.Time, at time.Duration) time.Duration {
	behind := min(c.origin.Add(at), wall).Sub(c.clock.Add(at - c.at))
	return min(max(behind, 0), carriedLag)
}

// Carried is cluster time by the node's monotonic clock, whether there is a leader or not. 0: the node was not up to date since
// it started, so it cannot know how much time has passed since the last entry.
func (k *Keeper) Carried() binding.Time {
	c := k.carried.Load()
	if c == nil || k.replica.Divergence() != nil {
		return 0
	}
	return c.clock.Add(k.replica.Instant() - c.at)
}

// Report answers another node's request for this node's term and clocks. It also works while the node restores its newest snapshot. Errors:
// ErrNotRunning, ErrWrongCluster.
func (k *Keeper) Report(clusterID string) (contract.TermReport, error) {
	if err := k.replica.SameCluster(clusterID); err != nil {
		return contract.TermReport{}, err
	}
	r := k.replica.Voting()
	if r == nil {
		return contract.TermReport{}, contract.ErrNotRunning
	}
	return contract.TermReport{NodeID: k.replica.ID(), Term: r.CurrentTerm(), Wall: k.wall(), Clock: k.Carried()}, nil
}

// stragglerWait is how long the leader waits for more clocks when a majority of the voters has answered.
const stragglerWait = 50 * time.Millisecond

// askClocks asks servers, including this node, for their clocks. Once a majority has answered, the others have stragglerWait left. With
// needsCarried, they have the whole timeout, until one of them reports a carried time.
func (k *Keeper) askClocks(ctx context.Context, servers []raft.Server, needsCarried bool) []survey.TermAnswer {
	ctx, cancel := context.WithTimeout(ctx, k.cfg.HeartbeatTimeout)
	defer cancel()
	answers, end := k.survey.Terms(ctx, servers, contract.TermReport{Wall: k.wall(), Clock: k.Carried()})
	defer end()
	var heard []survey.TermAnswer
	var tooLate <-chan time.Time
	for range servers {
		select {
		case a := <-answers:
			if a.Err == nil {
				heard = append(heard, a)
				needsCarried = needsCarried && a.Clock == 0
			}
		case <-tooLate:
			return heard
		}
		if tooLate == nil && !needsCarried && len(heard) > len(servers)/2 {
			tooLate = time.After(stragglerWait)
		}
	}
	return heard
}
