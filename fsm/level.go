package fsm

import (
	"encoding/binary"
	"fmt"

	"github.com/hashicorp/raft"
)

// A format level is a version of all data that the nodes of a cluster exchange: the types of log entry, and the snapshot format. A log
// begins at FirstLevel. A level entry raises the level once every member supports the next one. Nodes use the features of a level only when
// it is active, so an older binary can stay in the cluster until then.
//
// To add a level, add a constant here and its snapshot version to snapshotVersions. Code that proposes a newer type of entry must check
// FSM.Level first.
const (
	FirstLevel    uint32 = 1  // the initial format level: allows log entries with changes, resyncs, ticks and settings
	hashedLevel   uint32 = 2  // applied entries are hashed, checkpoints compare the hashes; levels can be raised
	lastLevel     uint32 = 3  // ends that no source reports keep the client's last transaction
	sweptLevel    uint32 = 4  // any source may send a swept lease again
	silentLevel   uint32 = 5  // an expiry does not count as a transaction of the client
	provenLevel   uint32 = 6  // a lease's address, relay or pool outranks its link name; a resync ends only leases that its server had
	boundedLevel  uint32 = 7  // bindings move to other links a part at a time; leases keep their relays, and a second reporter
	documentLevel uint32 = 8  // the cluster keeps documents: its policy, and revoked certificates
	ipv4Level     uint32 = 9  // IPv4 leases and links; the leader vouches for their sources
	proofLevel    uint32 = 10 // agents prove that their sources are complete; leases are overdue until then
	pairLevel     uint32 = 11 // no server speaks for another; maintenance; agents have the names of their servers
	awaitLevel    uint32 = 12 // after an outage, single sources are awaited
	MaxLevel      uint32 = awaitLevel
)

// snapshotVersions is the version of the snapshots that are written at each level.
var snapshotVersions = [MaxLevel + 1]uint16{FirstLevel: 1, hashedLevel: 2, lastLevel: 3, sweptLevel: 3, silentLevel: 3, provenLevel: 4, boundedLevel: 5, documentLevel: 6, ipv4Level: 7, proofLevel: 8, pairLevel: 9, awaitLevel: 10}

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
	if f.level.Swap(max(f.level.Load(), uint32(level))) < provenLevel && level >= uint64(provenLevel) {
		f.ended.Store(int64(f.sources.fed())) // the same value as on a node that restores a snapshot of a lower level
	}
	f.store.Load().Advance(r.Index, r.Clock)
	f.store.Load().SetLevel(f.Level())
	if f.Level() < pairLevel {
		f.keepEvents(r.Index, r.Clock)
	}
	f.maintained.Store(0) // the new level may have given the store work to do
	return nil
}

// runNewer is the advice in errors about an entry or snapshot of an unknown format.
const runNewer = "run the newer version on this node, too"

// follow adds an applied command to the rolling hash, from format level 2 on.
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
