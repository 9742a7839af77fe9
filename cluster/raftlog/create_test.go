package raftlog

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

func wantNoTemporaryFile(t *testing.T, path string) {
	t.Helper()
	if _, err := os.Stat(path + ".new"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("temporary file: %v, want that it does not exist", err)
	}
}

// TestOpenReplacesAnUnfinishedFile opens a log whose creation was interrupted by a kill.
func TestOpenReplacesAnUnfinishedFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "raft.db")
	errtest.Must(t, errors.Join(makeEmptyBolt(path+".new"), os.Truncate(path+".new", 4096)))
	openTest(t, path)
	wantNoTemporaryFile(t, path)
}

// TestCreationNeverReplacesALog plays a second process that starts at the same time as the first.
func TestCreationNeverReplacesALog(t *testing.T) {
	path := filepath.Join(t.TempDir(), "raft.db")
	dir, err := os.Open(filepath.Dir(path))
	errtest.Must(t, err)
	errtest.Must(t, syscall.Flock(int(dir.Fd()), syscall.LOCK_EX))
	if _, err := Open(path); !errors.Is(err, ErrInUse) {
		t.Fatalf("while another process creates the log: %v, want ErrInUse", err)
	}
	errtest.Must(t, dir.Close())
	l := openTest(t, path)
	errtest.Must(t, errors.Join(l.Set([]byte("Vote"), []byte("x")), createFile(path), l.Close()))
	if vote, err := openTest(t, path).Get([]byte("Vote")); string(vote) != "x" {
		t.Errorf("the vote is %q, %v; want x", vote, err)
	}
}
