package storage

import (
	"errors"
	"log/slog"
	"os"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestFailedSnapshotDoesNotCount begins snapshots that are never finished. The log's growth still counts from the last finished one, so that the next
// attempt is not delayed.
func TestFailedSnapshotDoesNotCount(t *testing.T) {
	const before, meanwhile = 100, 10
	for name, tc := range map[string]struct {
		end  func(*testing.T, raft.SnapshotSink) error
		want int64
	}{
		"finished":          {func(_ *testing.T, s raft.SnapshotSink) error { return errors.Join(s.Close(), s.Cancel()) }, meanwhile},
		"cancelled":         {func(_ *testing.T, s raft.SnapshotSink) error { return errors.Join(s.Cancel(), s.Cancel()) }, before + meanwhile},
		"not to be written": {failToClose, before + meanwhile},
	} {
		t.Run(name, func(t *testing.T) {
			st := openTestStorage(t, t.TempDir())
			write := func(index uint64, octets int) {
				errtest.Must(t, st.log.StoreLog(&raft.Log{Index: index, Term: 1, Data: make([]byte, octets)}))
			}
			_, tr := raft.NewInmemTransport("")
			defer tr.Close()
			write(1, before)
			if _, err := st.snapshots.Create(0, 1, 1, raft.Configuration{}, 1, tr); err == nil {
				t.Fatal("begun in a version that Raft does not write")
			}
			if got := st.log.bytes.Load(); got != before {
				t.Errorf("%d octets of log count after a snapshot that could not be begun, want %d", got, before)
			}
			sink, err := st.snapshots.Create(raft.SnapshotVersionMax, 1, 1, raft.Configuration{}, 1, tr)
			errtest.Must(t, err)
			write(2, meanwhile)
			if err := tc.end(t, sink); err != nil {
				t.Error(err)
			}
			if got := st.log.bytes.Load(); got != tc.want {
				t.Errorf("%d octets of log count, want %d", got, tc.want)
			}
			if got := st.snapshots.covering.Load(); got != 0 {
				t.Errorf("%d octets of log wait for a snapshot that has ended", got)
			}
		})
	}
}

// failToClose has a snapshot end like one whose files cannot be finished.
func failToClose(t *testing.T, s raft.SnapshotSink) error {
	if err := os.RemoveAll(s.(*snapshotSink).store.dir); err != nil {
		return err
	}
	if err := s.Close(); err == nil {
		t.Error("finished a snapshot without a directory")
	}
	return nil
}

// TestSnapshotRestsBetweenSteps writes a large snapshot: the node rests after each step, unless it is about to stop.
func TestSnapshotRestsBetweenSteps(t *testing.T) {
	s, err := Open(t.TempDir(), Options{Logger: slog.New(slog.DiscardHandler), Failed: func(err error) { t.Error(err) }})
	errtest.Must(t, err)
	defer s.bolt.Close()
	rests := 0
	s.snapshots.rest = func(time.Duration) { rests++ }
	for _, hurry := range []bool{false, true} {
		s.snapshots.hurry.Store(hurry)
		sink, err := s.snapshots.Create(raft.SnapshotVersionMax, 7, 1, raft.Configuration{}, 1, nil)
		errtest.Must(t, err)
		for range 3*snapshotStep/(1<<20) + 1 {
			if _, err := sink.Write(make([]byte, 1<<20)); err != nil {
				t.Fatal(err)
			}
		}
		if err := sink.Cancel(); err != nil {
			t.Error(err)
		}
		if err := sink.Cancel(); err != nil {
			t.Errorf("given up twice: %v", err)
		}
		if rests != 3 {
			t.Errorf("%d rests, want 3, in a hurry: %v", rests, hurry)
		}
	}
}
