package storage

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/fsm"
)

// Replay gives a new state machine the newest snapshot, and all log entries after it, committed or not. It writes nothing, and may be called
// while Raft runs. It returns the error of ctx if ctx ends first.
func (s *Storage) Replay(ctx context.Context, machine *fsm.FSM) error {
	last, err := s.bolt.LastIndex()
	if err != nil {
		return fmt.Errorf("look for the end of the log: %w", err)
	}
	newest, err := s.snapshots.openNewest()
	if err == nil && newest != nil {
		err = machine.Restore(newest)
	}
	if err != nil {
		return fmt.Errorf("read the newest snapshot: %w", err)
	}
	for index := max(machine.Applied(), s.log.snapshotIndex()) + 1; index <= last && ctx.Err() == nil; index++ {
		var entry raft.Log
		if err := s.bolt.GetLog(index, &entry); err != nil {
			return fmt.Errorf("read log entry %d: %w", index, err)
		}
		if entry.Type == raft.LogCommand || entry.Type == raft.LogConfiguration { // Raft keeps the other types to itself
			machine.Apply(&entry)
		}
	}
	return context.Cause(ctx)
}
