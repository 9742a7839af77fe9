package fsm

import (
	"encoding/binary"
	"fmt"

	"github.com/hashicorp/raft"
)

// A level is a version of everything that the nodes of a cluster write for one another: which types of entry there are, and how
// a snapshot is written. A log begins at FirstLevel; an entry of its own raises it, once every member reads the next. What a
// level brings is written only while the level is active, so that a binary that does not know it can take part until then.
//
// A new level is one more number here and a row in snapshotVersions, which says how a snapshot is written at it. Whoever
// proposes a type of entry that came with a level looks at FSM.Level first.
const (
	FirstLevel    uint32 = 1 // changes, resyncs, ticks and settings
	hashedLevel   uint32 = 2 // applied entries are hashed, checkpoints compare the hashes; levels can be raised
	lastLevel     uint32 = 3 // ends that no source reports keep the client's last transaction
	sweptLevel    uint32 = 4 // what a sweep has ended any source may state again
	silentLevel   uint32 = 5 // an expiry is no news of the client
	provenLevel   uint32 = 6 // what a lease proves goes before what its source says, and silence of a server ends only what it knew
	boundedLevel  uint32 = 7 // bindings move to other links a part at a time; leases keep their relays, and a second reporter
	documentLevel uint32 = 8 // the cluster keeps documents: its policy, and revoked certificates
	ipv4Level     uint32 = 9 // IPv4 leases and links; the leader vouches for their sources
	MaxLevel      uint32 = ipv4Level
)

// snapshotVersions is the version of the snapshots that are written at each level.
var snapshotVersions = [MaxLevel + 1]uint16{FirstLevel: 1, hashedLevel: 2, lastLevel: 3, sweptLevel: 3, silentLevel: 3, provenLevel: 4, boundedLevel: 5, documentLevel: 6, ipv4Level: 7}

// Level is the level that is active: what the log has raised it to.
func (f *FSM) Level() uint32 { return f.level.Load() }

// MaxLevel is the highest level that this state machine reads.
func (f *FSM) MaxLevel() uint32 { return MaxLevel }

// AppendLevel appends a log entry that raises the active format level. It may be proposed only when every member of the cluster reads the
// level: others stop at it.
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
	if f.level.Swap(max(f.level.Load(), uint32(level))) < provenLevel && level >= uint64(provenLevel) {
		f.ended.Store(int64(f.sources.fed())) // as on a node that has it from a snapshot
	}
	f.store.Load().Advance(r.Index, r.Clock)
	f.store.Load().SetLevel(f.Level())
	f.maintained.Store(0) // it may have left the store something to do
	return nil
}

// runNewer is what to do about entries and snapshots of a format that is not known here.
const runNewer = "run the newer version on this node, too"

// follow takes an applied command into the rolling hash, if the level has one.
func (f *FSM) follow(l *raft.Log, kind Type) {
	if f.level.Load() < hashedLevel {
		return
	}
	f.chain = chained(f.chain, l)
	if kind == TypeCheckpoint || f.mark.Index == 0 {
		f.remember(Checkpoint{Index: l.Index, Hash: f.chain})
		return
	}
	f.news.Add(weight(kind))
}
