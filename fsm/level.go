package fsm

import (
	"encoding/binary"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/fsm/internal/level"
)

// A format level is a version of all data that the nodes of a cluster exchange: the types of log entry, and the snapshot format. A log
// begins at FirstLevel. A level entry raises the level once every member supports the next one. Nodes use the features of a level only when
// it is active, so an older binary can stay in the cluster until then.
//
// Package internal/level says what each level changes. Code that proposes a newer type of entry must check FSM.Level first.
const (
	FirstLevel uint32 = level.First // the initial format level: allows log entries with changes, resyncs, ticks and settings
	MaxLevel   uint32 = level.Max
)

// snapshotVersions is the version of the snapshots that are written at each level.
var snapshotVersions = [MaxLevel + 1]uint16{
	level.First: 1, level.Hashes: 2, level.LastTransactions: 3, level.Sweeps: 3, level.Expiries: 3, level.Sessions: 4,
	level.Bounds: 5, level.Documents: 6, level.IPv4: 7, level.Proofs: 8, level.Pairs: 9, level.Outages: 10, level.Versions: 10,
	level.Restores: 10, level.Watches: 10,
}

// switches returns the rules of the active format level.
func (f *FSM) switches() level.Switches { return SwitchesAt(f.Level()) }

// Switches says by name what a format level allows. Ask it instead of comparing the number of a level.
type Switches = level.Switches

// SwitchesAt returns the switches of a format level. Level 0 has those of the first.
func SwitchesAt(number uint32) Switches { return level.At(number) }

// Level returns the active format level: the highest level that a log entry has set.
func (f *FSM) Level() uint32 { return f.level.Load() }

// MaxLevel returns the highest format level that this state machine supports.
func (f *FSM) MaxLevel() uint32 { return MaxLevel }

// AppendLevel appends a log entry that raises the active format level. Propose the entry only if every member of the cluster supports the
// new level. A member that does not support the level stops at this entry.
func AppendLevel(dst []byte, level uint32) []byte {
	return binary.AppendUvarint(appendEntryHeader(dst, TypeLevel), uint64(level))
}

// applyLevel raises the format level. A level that is active already changes nothing: two leaders may have proposed it.
func (f *FSM) applyLevel(e opened, r *Result) error {
	c := newCursor(e.payload)
	level := c.uvarint("level")
	if level < uint64(FirstLevel) {
		c.fail("level")
	}
	if err := c.err(); err != nil {
		return err
	}
	if level > uint64(MaxLevel) {
		return fmt.Errorf("%w: the cluster changes to format level %d, this version reads levels up to %d: %s", ErrVersion, level, MaxLevel, runNewer)
	}
	before := f.switches()
	f.level.Store(max(f.Level(), uint32(level)))
	if f.switches().RemembersLastTick && !before.RemembersLastTick {
		f.ended.Store(int64(f.sources.fed())) // the same value as on a node that restores a snapshot of a lower level
	}
	f.store.Load().Advance(r.Index, r.Clock)
	f.store.Load().SetLevel(f.Level())
	if f.switches().Watches && !before.Watches {
		f.store.Load().BeginWatches(r.Index, r.Clock)
	}
	if !f.switches().EventsOnDemand {
		f.keepEvents(r.Index, r.Clock)
	}
	f.maintained.Store(0) // the new level may have given the store work to do
	return nil
}

// runNewer is the advice in errors about an entry or snapshot of an unknown format.
const runNewer = "run the newer version on this node, too"

// follow adds an applied command to the rolling hash, from format level 2 on.
func (f *FSM) follow(l *raft.Log, kind Type) {
	if !f.switches().RollingHash {
		return
	}
	f.chain = chained(f.chain, l)
	if kind == TypeCheckpoint || f.mark.Index == 0 {
		f.remember(Checkpoint{Index: l.Index, Hash: f.chain})
		return
	}
	f.news.Add(weight(kind))
}
