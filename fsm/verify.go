package fsm

import (
	"fmt"
	"io"

	"github.com/leasehold/leasehold/fsm/binding"
)

// SnapshotInfo holds the header fields and the size of a snapshot.
type SnapshotInfo struct {
	ClusterID string       // the cluster's id, a UUID; empty if the snapshot was taken before the cluster was created
	Level     uint32       // the format level at which the snapshot was written
	Index     uint64       // index of the newest log entry in the snapshot
	Term      uint64       // term of the newest log entry in the snapshot
	Clock     binding.Time // cluster time of the snapshot
	Size      uint64       // size of the snapshot in octets
}

// VerifySnapshot reads a whole snapshot and checks its integrity. It checks every checksum, the order and number of the blocks, and that no
// data follows the last block. It keeps one block in memory at a time. Unlike Restore, it does not decode the content of the blocks. The
// error wraps ErrCorrupt, ErrVersion (a newer program version wrote the snapshot), or a read error from r.
func VerifySnapshot(r io.Reader) (SnapshotInfo, error) {
	b, h, err := newBlockReader(r)
	if err != nil {
		return SnapshotInfo{}, fmt.Errorf("snapshot: %w", err)
	}
	for b.kind != sectionEnd && err == nil {
		err = b.next()
	}
	if err == nil {
		err = b.close()
	}
	if err != nil {
		return SnapshotInfo{}, fmt.Errorf("snapshot: %w", err)
	}
	info := SnapshotInfo{Level: h.level, Index: h.index, Term: h.term, Clock: h.clock}
	info.Size = snapshotHeader + b.n*blockHeader + b.total + blockHeader + sectionEndSize
	if h.cluster != [16]byte{} {
		info.ClusterID = formatUUID(h.cluster)
	}
	return info, nil
}

// CheckSnapshotLevel reads the header of a snapshot, and checks its format level. The error wraps ErrOld if the level is below FloorLevel; such a snapshot
// can be read only with Config.Convert. Other errors are as in VerifySnapshot.
func CheckSnapshotLevel(r io.Reader) error {
	_, h, err := newBlockReader(r)
	if err == nil && h.level < FloorLevel {
		return errOld(h.level)
	}
	return err
}

// sectionEndSize is how many octets of data the last block has: the totals.
const sectionEndSize = 16
