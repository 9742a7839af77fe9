package ingest

import (
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/test/errtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// atLevel is a state machine that says which format level its cluster has.
type atLevel struct {
	*fsm.FSM
	level uint32
}

// Level is what the log has raised the level to.
func (a atLevel) Level() uint32 { return a.level }

// TestEntriesArePackedOnceAllNodesReadThem: during an upgrade the leader writes what the older nodes read.
func TestEntriesArePackedOnceAllNodesReadThem(t *testing.T) {
	const flags, packed = 4, 2 // where they are in an entry
	batch := &ingestv1.RawBatch{Sequence: 1, Changes: [][]byte{encoded(leases(0, 100))}}
	plain := 0
	for _, level := range []uint32{fsm.PackedLevel - 1, fsm.PackedLevel} {
		s := New(nil, atLevel{fsm.New(fsm.Config{}), level}, nil, nil, nil)
		entry, err := newLocalSession(s, nil, session(), "").entry(batch, time.Now())
		errtest.Must(t, err)
		if level < fsm.PackedLevel {
			plain = len(entry)
		}
		if got, want := entry[flags] == packed, level == fsm.PackedLevel; got != want || got && 2*len(entry) > plain {
			t.Errorf("level %d: packed %v, %d octets, %d plain", level, got, len(entry), plain)
		}
		if _, r := applied(t, entry, 1e12); r.Counts.Changed != 100 {
			t.Errorf("level %d: %+v", level, r.Counts)
		}
	}
}
