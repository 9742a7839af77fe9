package raftlog

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// TestDeletionReadsWhileOthersWrite: the pages of old entries come into memory while another writer has the log. So no writer waits for that.
func TestDeletionReadsWhileOthersWrite(t *testing.T) {
	const entries, deleted = 128, 100
	path := filepath.Join(t.TempDir(), "raft.db")
	l := openTest(t, path)
	var all []*raft.Log
	for i := range uint64(entries) {
		all = append(all, entry(i+1, 1, 128<<10))
	}
	if err := l.StoreLogs(all); err != nil {
		t.Fatal(err)
	}
	before, enough := mappedKiB(t, path), deleted*os.Getpagesize()>>10 // each entry begins in a page of its own

	l.mu.Lock()
	done := make(chan error, 1)
	go func() { done <- l.DeleteRange(1, deleted) }()
	for end := time.Now().Add(time.Minute); mappedKiB(t, path)-before < enough; runtime.Gosched() {
		if time.Now().After(end) {
			t.Errorf("%d KiB were read, want at least %d", mappedKiB(t, path)-before, enough)
			break
		}
	}
	l.mu.Unlock()

	err := <-done
	if first, _ := l.FirstIndex(); err != nil || first != deleted+1 {
		t.Errorf("the log begins at %d, want %d: %v", first, deleted+1, err)
	}
}

// mappedKiB is how much of a file this process has in its memory map (proc_pid_smaps(5)).
func mappedKiB(t *testing.T, path string) (kib int) {
	t.Helper()
	maps, err := os.ReadFile("/proc/self/smaps")
	_, rest, _ := strings.Cut(string(maps), path+"\n")
	_, rest, _ = strings.Cut(rest, "\nRss:")
	if _, serr := fmt.Sscan(rest, &kib); err != nil || serr != nil {
		t.Errorf("find the map of %s: %v", path, errors.Join(err, serr))
	}
	return kib
}
