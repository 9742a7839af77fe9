package fsm

import (
	"errors"
	"fmt"
)

// The state machine has only the rules of FloorLevel and above. It reads older snapshots and log entries only with Config.Convert, and then
// applies today's rules to them. The result may differ from what the older release had, and depends on where the snapshot was taken. So
// only one node of a cluster converts, offline, and the others copy its state.

// ErrOld is wrapped by errors about a snapshot or a log entry that only a conversion reads.
var ErrOld = errors.New("the data is older than release " + FloorRelease)

func errOld(level uint32) error {
	return fmt.Errorf("%w: it has format level %d, and this version begins at level %d", ErrOld, level, FloorLevel)
}

// The old format levels at which something has changed that a conversion must know.
const (
	firstLevel    uint32 = 1  // every log begins here
	hashLevel     uint32 = 2  // entries are hashed
	sessionLevel  uint32 = 6  // a resync ends only leases of its own server; snapshots have FSM.Ended
	documentLevel uint32 = 8  // snapshots have documents
	proofLevel    uint32 = 10 // a forget entry drops epochs
	pairLevel     uint32 = 11 // it drops only those of its agent
	serversLevel  uint32 = 12 // a source has room for the epochs of all agents

	oldMaxEpochs = 8 // below serversLevel
)

// ReadPrologue reads a log entry from below FloorLevel. Each log begins with such entries: settings and ticks, up to the entry that raises the level
// to the floor or above. ends is true for that last entry. For an entry outside this prologue, the error wraps ErrOld.
func ReadPrologue(entry []byte) (ends bool, err error) {
	e, err := new(unpacker).open(entry)
	if err != nil {
		return false, err
	}
	switch e.kind {
	case TypeSettings, TypeTick:
		return false, nil
	case TypeLevel:
		level, err := parseLevel(e.payload)
		if err == nil && level < FloorLevel {
			err = errOld(level)
		}
		return err == nil, err
	}
	return false, errOld(firstLevel)
}

// isInPrologue reports whether only the entries of ReadPrologue may come.
func (f *FSM) isInPrologue() bool { return f.Level() < FloorLevel && !f.config.Convert }

// finishConversion brings an old state to the floor.
func (f *FSM) finishConversion() {
	f.level.Store(max(f.Level(), FloorLevel))
	if f.converted {
		f.store.Load().DoubtEnds(f.restored)
	}
	if f.mark.Index == 0 { // nothing was hashed yet
		f.remember(Checkpoint{Index: f.applied})
	}
}
