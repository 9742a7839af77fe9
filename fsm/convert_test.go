package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// converted finishes the conversion of f, and returns a new state machine that was restored from a snapshot of f.
func converted(t *testing.T, f *FSM) *FSM {
	t.Helper()
	_, err := f.Succeed(0, "")
	errtest.Must(t, err)
	node := restore(t, snapshotOf(t, f))
	if node.Level() != FloorLevel || !bytes.Equal(snapshotOf(t, node), snapshotOf(t, f)) {
		t.Fatalf("the node has level %d, or another snapshot", node.Level())
	}
	return node
}

func TestOldSnapshotsAreConverted(t *testing.T) {
	// The expected state hashes are those that FloorRelease computes.
	for level, want := range map[int]string{
		1: "2a1817fb", 2: "2a1817fb", 3: "00000000", 4: "71b804dd", 5: "71b804dd", 6: "9a053786",
		7: "420d47ac", 8: "420d47ac", 9: "88e48c29", 10: "ddfb52f9", 11: "a7249660",
	} {
		old := stored(t, fmt.Sprintf("v%d/snapshot", level))
		if err := newFSM(t).Restore(closer{bytes.NewReader(old)}); !errors.Is(err, ErrOld) || errors.Is(err, ErrCorrupt) {
			t.Errorf("level %d without a conversion: %v", level, err)
		}
		f := New(Config{Convert: true})
		errtest.Must(t, f.Restore(closer{bytes.NewReader(old)}))
		if level < 6 && f.Ended() != f.sources.fed() {
			t.Errorf("level %d: leases ended at %d, but nothing shows a later time than the newest batch's", level, f.Ended())
		}
		node := converted(t, f)
		v := node.View()
		if got := fmt.Sprintf("%.4x", v.Hash()); got != want || node.Settings().ClusterID != testSettings.ClusterID {
			t.Errorf("level %d: hash %s, want %s; settings %+v", level, got, want, node.Settings())
		}
		v.Release()
		if policy := node.Document(DocumentRevocations); (string(policy.Data) == "rules") != (level >= 8) {
			t.Errorf("level %d: revocations %+v", level, policy)
		}
	}
}

// The stored log of level 1 has a resync that lists only one of three leases. The resync must end the other two leases, although it names no agent.
func TestOldLogIsConverted(t *testing.T) {
	f, b := New(Config{Convert: true}), newLog(t)
	for _, name := range []string{"1-settings", "2-changes", "3-resync-begin", "4-changes", "5-resync-end", "6-tick"} {
		apply(t, f, b.put(raft.LogCommand, stored(t, "v1/"+name+".entry")))
	}
	node := converted(t, f)
	for apply(t, node, b.tick(100)).More {
	}
	wantLive(t, node, 2)
}

func TestNodeHaltsAtOldEntries(t *testing.T) {
	b := newLog(t)
	for _, l := range []*raft.Log{b.changes(Session{"kea", 1, 1}, upsert(1)), b.begin(Session{"kea", 1, 1}, false), b.add(AppendLevel(nil, FloorLevel-1), nil)} {
		var halt error
		func() {
			defer func() { _ = recover() }() // the state machine panics because this test's Halt returns
			New(Config{Halt: func(err error) { halt = err }}).Apply(l)
		}()
		if !errors.Is(halt, ErrOld) {
			t.Errorf("entry %d: %v", l.Index, halt)
		}
	}
}

// One server has reported the release of a lease that a second server still has. The conversion may end the lease, but the second server's resync must
// bring it back.
func TestConvertedEndGivesWayToAServer(t *testing.T) {
	f, b := New(Config{Convert: true}), newLog(t)
	apply(t, f, b.add(AppendLevel(nil, 9), nil))
	apply(t, f, b.changes(Session{"south", 1, 1}, upsert(1)))
	b.clock += 5000
	apply(t, f, b.changes(Session{"south", 1, 2}, release(1)))
	node := converted(t, f)
	wantLive(t, node)

	b.clock = node.Clock()
	kept := upsert(1)
	kept.AgeMS = int64(b.clock - start)
	apply(t, node, b.add(AppendStatementBegin(nil, Session{"north", 2, 1}, store.Statement{Agent: "a"})))
	apply(t, node, b.changes(Session{"north", 2, 2}, kept))
	wantLive(t, node, 1)
}

// From level 10 on, a forget entry deletes epochs, so later batches of those epochs are refused. At level 9 such batches were applied, so the conversion of
// a log of level 9 must apply them too.
func TestConversionAppliesTheSameBatches(t *testing.T) {
	for level, want := range map[uint32]string{9: "applied", 10: "unknown epoch"} {
		f, b := New(Config{Convert: true}), newLog(t)
		apply(t, f, b.add(AppendLevel(nil, level), nil))
		apply(t, f, b.changes(Session{"kea", 1, 1}, upsert(1)))
		apply(t, f, b.add(AppendForget(nil, "kea", store.Forget{Agent: "b"})))
		if got := outcome(apply(t, f, b.changes(Session{"kea", 1, 2}, upsert(2)))); got != want {
			t.Errorf("level %d: %s, want %s", level, got, want)
		}
	}
}
