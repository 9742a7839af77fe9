package leader

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/leasehold/leasehold/cluster/internal/contract"
	"github.com/leasehold/leasehold/cluster/internal/routine"
	"github.com/leasehold/leasehold/fsm"
)

// keepCheckpoints makes all nodes compare what they have applied, regularly while entries are applied.
func (l *Leader) keepCheckpoints(ctx context.Context) {
	for routine.Pause(ctx, l.cfg.CheckpointInterval) {
		if _, due := l.sm.Checkpoint(); !due {
			continue
		}
		level := slog.LevelInfo
		err := l.checkpoint(ctx)
		if errors.Is(err, errSplit) {
			level = slog.LevelError
		}
		if err != nil && ctx.Err() == nil {
			l.log.Log(ctx, level, "cannot compare what the nodes have applied; retrying", "error", err)
		}
	}
}

// checkpoint asks the voters for their newest checkpoints (hashes of what they have applied) and proposes the one that a majority has.
// A leader whose own checkpoint differs has diverged, not the others.
func (l *Leader) checkpoint(ctx context.Context) error {
	voters := slices.DeleteFunc(l.replica.Members(), func(m contract.Member) bool { return !m.Voter })
	held := map[fsm.Checkpoint]int{}
	for d := range l.survey.DescribeAll(ctx, voters) {
		if d.Checkpoint.Index != 0 {
			held[d.Checkpoint]++
		}
	}
	agreed, ok := majority(held, len(voters))
	if !ok {
		return fmt.Errorf("no majority of the %d voters has the same checkpoint: %w", len(voters), disagreement(held))
	}
	if l.sm.Applied() < agreed.Index {
		return fmt.Errorf("a majority has applied log entry %d, but this node has not yet", agreed.Index)
	}
	own, _ := l.sm.Checkpoint() // read after the others have answered: an earlier proposal may have replaced it meanwhile
	if err := own.Check(agreed); err != nil {
		l.replica.Diverged(err)
		return err
	}
	if own != agreed {
		return nil // all have a newer checkpoint by now: compare next time
	}
	_, err := l.commit(ctx, fsm.AppendCheckpoint(nil, agreed))
	return err
}

// majority is the checkpoint (a hash of what a node has applied) that more than half of the voters have.
func majority(held map[fsm.Checkpoint]int, voters int) (fsm.Checkpoint, bool) {
	for c, n := range held {
		if n > voters/2 {
			return c, true
		}
	}
	return fsm.Checkpoint{}, false
}

// Reasons why the voters have no common checkpoint.
var (
	errBehind = errors.New("some voters do not answer or are behind")
	errSplit  = errors.New("voters have applied different entries and no majority shows which are right: compare the nodes (leasehold status --state-hash), stop the wrong ones, set cluster.bootstrap_expect: 0 there and empty their data directories")
)

// disagreement is the reason why no checkpoint has a majority of the voters: either too few have applied that much, or there are two hashes at one
// log index, and both cannot be right.
func disagreement(held map[fsm.Checkpoint]int) error {
	at := map[uint64]bool{}
	for c := range held {
		if at[c.Index] {
			return fmt.Errorf("%w: number of voters with each checkpoint: %v", errSplit, held)
		}
		at[c.Index] = true
	}
	return errBehind
}
