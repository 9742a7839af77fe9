package fsm

import (
	"errors"
	"fmt"
)

// The state machine implements only the rules of FloorLevel and above. It reads older snapshots and log entries only if Config.Convert is set, and then
// applies the current rules to them. The result may differ from the state that the older release had. It also depends on the log index at which the
// snapshot was taken. So only one node of a cluster converts, offline, and the other nodes copy its state.

// ErrOld is wrapped by errors about a snapshot or a log entry that is so old that it can be read only with Config.Convert.
var ErrOld = errors.New("the data is older than release " + FloorRelease)

func errOld(level uint32) error {
	return fmt.Errorf("%w: it has format level %d, and this version begins at level %d", ErrOld, level, FloorLevel)
}

// These are the old format levels whose differences a conversion must respect. Each comment says what is true from that level on.
const (
	firstLevel    uint32 = 1  // every log begins at this level
	hashLevel     uint32 = 2  // log entries are added to the rolling hash
	sessionLevel  uint32 = 6  // a resync ends only leases of its own server; snapshots have FSM.Ended
	documentLevel uint32 = 8  // snapshots have documents
	proofLevel    uint32 = 10 // a forget entry for an agent, or with Keep, deletes the source's epochs
	pairLevel     uint32 = 11 // a forget entry for an agent keeps the epochs of the other agents
	serversLevel  uint32 = 12 // a source remembers up to MaxEpochs epochs, which is enough for all its agents

	oldMaxEpochs = 8 // how many epochs a source remembers below serversLevel
)

// ReadPrologue checks that a log entry from below FloorLevel belongs to the prologue. The prologue is the beginning of every log: settings and ticks, and
// then the entry that raises the level to FloorLevel or above. The result "ends" is true for that last entry. For an entry outside the prologue, the error
// wraps ErrOld.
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

// isInPrologue reports whether the log is still in its prologue, where only the entries that ReadPrologue accepts are allowed.
func (f *FSM) isInPrologue() bool { return f.Level() < FloorLevel && !f.config.Convert }

// finishConversion raises a state from an older format level to FloorLevel.
func (f *FSM) finishConversion() {
	f.level.Store(max(f.Level(), FloorLevel))
	if f.converted {
		f.store.Load().DoubtEnds(f.restored)
	}
	if f.mark.Index == 0 { // a state from below hashLevel has no checkpoint yet
		f.remember(Checkpoint{Index: f.applied})
	}
}
