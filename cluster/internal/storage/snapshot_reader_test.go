package storage

import (
	"errors"
	"os"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/raftlog"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestSnapshotOfANewerVersionIsRefusedFirst changes the version in a snapshot: the node refuses it before Raft, which would write to the directory, runs.
func TestSnapshotOfANewerVersionIsRefusedFirst(t *testing.T) {
	saved, err := os.ReadFile("../../../cmd/leasehold/testdata/stored/6f0941c/snapshot")
	errtest.Must(t, err)
	st := openTestStorage(t, t.TempDir())
	sink, err := st.snapshots.Create(raft.SnapshotVersionMax, 7, 1, raft.Configuration{}, 1, nil)
	errtest.Must(t, err)
	_, err = sink.Write(saved)
	errtest.Must(t, errors.Join(err, sink.Close()))
	whole, err := st.snapshots.openNewest()
	errtest.Must(t, err)
	if err := whole.Close(); err != nil {
		t.Error(err)
	}
	state, err := os.ReadFile(whole.file.Name())
	errtest.Must(t, err)
	state[9] = 99
	errtest.Must(t, os.WriteFile(whole.file.Name(), state, 0o600))
	if _, err := st.snapshots.openNewest(); !errors.Is(err, fsm.ErrVersion) || errors.Is(err, raftlog.ErrDamaged) {
		t.Errorf("snapshot of version 99: %v", err)
	}
}
