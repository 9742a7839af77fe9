package fsm

import (
	"encoding/binary"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/fsm/internal/level"
)

// A format level is a version of all data that the nodes of a cluster exchange: the types of log entry, and the snapshot format. A log entry of TypeLevel
// raises the level once every member supports the next level. Nodes use the features of a level only when that level is active, so nodes that run the
// previous release can stay in the cluster until then. Package internal/level lists the differences between FloorLevel and MaxLevel.
const (
	FloorLevel = level.Floor // the lowest level at which a cluster works
	MaxLevel   = level.Max

	FloorRelease = "0.8.0" // the release that introduced FloorLevel
)

// snapshotVersions maps each format level to the version of the snapshot format at that level.
var snapshotVersions = [MaxLevel + 1]uint16{1: 1, 2, 3, 3, 3, 4, 5, 6, 7, 8, 9, 10, 10, 10, 11}

// switches returns the rules of the active format level.
func (f *FSM) switches() level.Switches { return SwitchesAt(f.Level()) }

// Switches says by name what a format level allows. Ask it instead of comparing the number of a level.
type Switches = level.Switches

// SwitchesAt returns the switches of a format level.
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

// RaisedAt returns the index of the newest log entry that has raised the format level. A raise that starts below FloorLevel is ignored. The result is 0 if
// this process has applied no such entry. The node should take a snapshot after the returned index, because the next release cannot apply earlier entries.
func (f *FSM) RaisedAt() uint64 { return f.raisedAt.Load() }

func parseLevel(payload []byte) (uint32, error) {
	c := newCursor(payload)
	level := c.uvarint("level")
	if level < uint64(firstLevel) {
		c.fail("level")
	}
	if err := c.err(); err != nil {
		return 0, err
	}
	if level > uint64(MaxLevel) {
		return 0, fmt.Errorf("%w: the cluster changes to format level %d, this version reads levels up to %d: %s", ErrVersion, level, MaxLevel, runNewer)
	}
	return uint32(level), nil
}

// applyLevel raises the format level. An entry for a level that is already active leaves the level as it is. Such an entry is no error, because two leaders
// may have proposed the same level.
func (f *FSM) applyLevel(e opened, r *Result) error {
	level, err := parseLevel(e.payload)
	if err != nil {
		return err
	}
	s, before := f.store.Load(), f.Level()
	f.level.Store(max(before, level))
	s.Advance(r.Index, r.Clock)
	s.SetLevel(f.Level())
	if before < FloorLevel {
		s.ReviewLinks()
	} else if level > before {
		f.raisedAt.Store(r.Index)
	}
	if f.switches().Watches && !SwitchesAt(before).Watches {
		s.BeginWatches(r.Index, r.Clock)
	}
	f.maintained.Store(0) // the new level may have given the store work to do
	return nil
}

// runNewer is the advice in errors about an entry or snapshot of an unknown format.
const runNewer = "run the newer version on this node, too"

// follow adds an applied command to the rolling hash. The hash begins with the first level entry.
func (f *FSM) follow(l *raft.Log, kind Type) {
	if f.Level() < hashLevel {
		return
	}
	f.chain = chained(f.chain, l)
	if kind == TypeCheckpoint || f.mark.Index == 0 {
		f.remember(Checkpoint{Index: l.Index, Hash: f.chain})
		return
	}
	f.news.Add(weight(kind))
}
