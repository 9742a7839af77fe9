package storage

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

func openTestStorage(t *testing.T, dir string) *Storage {
	t.Helper()
	st, err := Open(dir, Options{Logger: slog.New(slog.DiscardHandler), Failed: func(err error) { t.Errorf("disk: %v", err) }})
	errtest.Must(t, err)
	t.Cleanup(func() {
		if err := st.bolt.Close(); err != nil {
			t.Error(err)
		}
	})
	return st
}

func TestReplayCountsAsLogSinceSnapshot(t *testing.T) {
	dir := t.TempDir()
	st := openTestStorage(t, dir)
	for i := range uint64(10) {
		errtest.Must(t, st.log.StoreLog(&raft.Log{Index: i + 1, Data: make([]byte, 100)}))
	}
	if got := st.log.bytes.Load(); got != 1000 {
		t.Errorf("octets written: %d, want 1000", got)
	}
	again := &Storage{dir: dir, bolt: st.bolt}
	errtest.Must(t, again.open(Options{Logger: slog.New(slog.DiscardHandler), Failed: func(error) {}}))
	var l raft.Log
	for range 3 { // replayed, then read again for a follower
		for i := range uint64(10) {
			errtest.Must(t, again.cached.GetLog(i+1, &l))
		}
	}
	if got := again.log.bytes.Load(); got != 1000 {
		t.Errorf("octets replayed: %d, want 1000", got)
	}
	for _, tc := range []struct {
		most int64
		due  bool
	}{{1000, true}, {1001, false}} {
		if due, err := again.SnapshotDue(tc.most); due != tc.due || err != nil {
			t.Errorf("snapshot due with at most %d octets: %v, %v", tc.most, due, err)
		}
	}
	again.log.bytes.Store(minSnapshotLog)
	if due, err := again.SnapshotDue(1 << 40); !due || err != nil {
		t.Errorf("first snapshot due after %d octets: %v, %v", minSnapshotLog, due, err)
	}
}

func TestReplayHasAboutThreeChangesForEachLease(t *testing.T) {
	const perLease, perChange = 27, 24 // octets, as measured with real leases
	_, tr := raft.NewInmemTransport("")
	defer tr.Close()
	for _, leases := range []int64{1_000_000, 1_500_000} {
		st := openTestStorage(t, t.TempDir())
		sink, err := st.snapshots.Create(raft.SnapshotVersionMax, 1, 1, raft.Configuration{}, 1, tr)
		errtest.Must(t, err)
		_, err = sink.Write(make([]byte, leases*perLease))
		errtest.Must(t, errors.Join(err, sink.Close()))
		for changes, want := range map[int64]bool{3 * leases: false, leases * 7 / 2: true} {
			st.log.bytes.Store(changes * perChange)
			if due, err := st.SnapshotDue(1 << 40); due != want || err != nil {
				t.Errorf("snapshot of %d leases due after %d changes: %v, %v", leases, changes, due, err)
			}
		}
	}
}

func TestUnfinishedSnapshotsAreRemovedAtBoot(t *testing.T) {
	dir := t.TempDir()
	torn, whole := filepath.Join(dir, snapshotsDir, "2-9-1.tmp"), filepath.Join(dir, snapshotsDir, "keep")
	for _, d := range []string{torn, whole} {
		errtest.Must(t, os.MkdirAll(d, 0o750))
	}
	openTestStorage(t, dir)
	if _, err := os.Stat(torn); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("unfinished snapshot is still there: %v", err)
	}
	if _, err := os.Stat(whole); err != nil {
		t.Errorf("another directory went too: %v", err)
	}
}

func TestLogIsOpenOnce(t *testing.T) {
	dir := t.TempDir()
	openTestStorage(t, dir)
	if _, err := Open(dir, Options{Logger: slog.New(slog.DiscardHandler), Failed: func(error) {}}); err == nil {
		t.Error("a log was opened twice")
	}
}
