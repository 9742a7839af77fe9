package storage

import (
	"errors"
	"os"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/raftlog"
	"github.com/leasehold/leasehold/fsm"
)

// TestSnapshotOfANewerVersionIsRefusedFirst changes the version in a snapshot: the node refuses it before Raft, which would write to the directory, runs.
func TestSnapshotOfANewerVersionIsRefusedFirst(t *testing.T) {
	saved, err := os.ReadFile("../../../cmd/leasehold/testdata/stored/6f0941c/snapshot")
	if err != nil {
		t.Fatal(err)
	}
	st := openTestStorage(t, t.TempDir())
	sink, err := st.snapshots.Create(raft.SnapshotVersionMax, 7, 1, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	_, err = sink.Write(saved)
	if err := errors.Join(err, sink.Close()); err != nil {
		t.Fatal(err)
	}
	whole, err := st.snapshots.openNewest()
	if err != nil {
		t.Fatal(err)
	}
	if err := whole.Close(); err != nil {
		t.Error(err)
	}
	state, err := os.ReadFile(whole.file.Name())
	if err != nil {
		t.Fatal(err)
	}
	state[9] = 99
	if err := os.WriteFile(whole.file.Name(), state, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := st.snapshots.openNewest(); !errors.Is(err, fsm.ErrVersion) || errors.Is(err, raftlog.ErrDamaged) {
		t.Errorf("snapshot of version 99: %v", err)
	}
}
