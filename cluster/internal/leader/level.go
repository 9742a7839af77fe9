package leader

import (
	"context"
	"fmt"

	"github.com/leasehold/leasehold/cluster/internal/routine"
	"github.com/leasehold/leasehold/fsm"
)

// raiseLevel activates the highest format level that every member can read, as soon as all can. Until then nothing is written in the new
// format, so members with the previous version keep working, and upgraded members can be downgraded.
func (l *Leader) raiseLevel(ctx context.Context) {
	last := ""
	for l.sm.Level() < l.sm.MaxLevel() {
		if err := l.raiseOnce(ctx); err != nil && ctx.Err() == nil && err.Error() != last { // each reason is logged once
			last = err.Error()
			l.log.Info("cannot raise the format level yet; retrying", "level", l.sm.Level(), "this_node_reads", l.sm.MaxLevel(), "error", err)
		}
		if !routine.Pause(ctx, l.cfg.AdmitInterval) {
			return
		}
	}
}

// reachFloor raises the format level of a new cluster to fsm.FloorLevel or higher. This must happen before any other entry is proposed. reachFloor chooses
// the highest level that all members can read. If a member does not answer, reachFloor chooses fsm.FloorLevel, which every founding node can read. The
// result is false if the term ends first.
func (t *term) reachFloor(ctx context.Context) bool {
	for t.sm.Level() < fsm.FloorLevel {
		if t.raiseOnce(ctx) == nil {
			break
		}
		if _, err := t.commit(ctx, fsm.AppendLevel(nil, fsm.FloorLevel)); err != nil && !routine.Pause(ctx, routine.RetryPause) {
			return false
		}
	}
	return true
}

// raiseOnce asks the members for their levels twice: the second time while no member can join. So members that do not answer do not
// block nodes that want to join.
func (l *Leader) raiseOnce(ctx context.Context) error {
	if _, err := l.readByAll(ctx); err != nil {
		return err
	}
	defer l.replica.BeginMemberChange()()
	level, err := l.readByAll(ctx)
	if err != nil {
		return err
	}
	if _, err := l.commit(ctx, fsm.AppendLevel(nil, level)); err != nil {
		return err
	}
	l.log.Info("format level raised; versions that cannot read it can no longer join", "level", level)
	return nil
}

// readByAll asks every member, and returns the highest level that all can read. It fails unless that level is above the active one.
func (l *Leader) readByAll(ctx context.Context) (uint32, error) {
	level, active := l.sm.MaxLevel(), l.sm.Level()
	members := l.replica.Members()
	silent := map[string]string{}
	for _, m := range members {
		silent[m.ID] = m.Name
	}
	lowest := ""
	for d := range l.survey.DescribeAll(ctx, members) {
		delete(silent, d.Member.ID)
		if d.MaxLevel < level {
			level, lowest = d.MaxLevel, d.Member.Name
		}
	}
	for id, name := range silent {
		return 0, fmt.Errorf("member %s (%s) does not answer", name, id)
	}
	if level <= active || level < fsm.FloorLevel || len(members) == 0 {
		return 0, fmt.Errorf("member %q reads format levels only up to %d", lowest, level)
	}
	return level, nil
}
