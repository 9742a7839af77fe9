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

	"github.com/leasehold/leasehold/internal/errtest"
)

// TestDeletionReadsWhileOthersWrite: the pages of old entries come into memory while another writer has the log. So no writer waits for that.
func TestDeletionReadsWhileOthersWrite(t *testing.T) {
	const entries, deleted = 256, 250
	const name = "deletion.db" // of no other test
	l := openTest(t, filepath.Join(t.TempDir(), name))
	var all []*raft.Log
	for i := range uint64(entries) {
		all = append(all, entry(i+1, 1, 128<<10))
	}
	errtest.Must(t, l.StoreLogs(all))
	before, reads := mappedKiB(t, name), l.db.Stats().TxN

	l.mu.Lock()
	done := make(chan error, 1)
	go func() { done <- l.DeleteRange(1, deleted) }()
	for end := time.Now().Add(time.Minute); time.Now().Before(end); runtime.Gosched() {
		if s := l.db.Stats(); s.TxN > reads && s.OpenTxN == 0 {
			break
		}
	}
	ahead := mappedKiB(t, name) - before
	l.mu.Unlock()

	err := <-done
	if first, _ := l.FirstIndex(); err != nil || first != deleted+1 {
		t.Errorf("the log begins at %d, want %d: %v", first, deleted+1, err)
	}
	if all := mappedKiB(t, name) - before; ahead == 0 || ahead < all*3/4 {
		t.Errorf("of %d KiB, only %d were read while another writer had the log", all, ahead)
	}
}

// mappedKiB is how much of a file this process has in its memory map (proc_pid_smaps(5)).
func mappedKiB(t *testing.T, name string) (kib int) {
	t.Helper()
	maps, err := os.ReadFile("/proc/self/smaps")
	_, rest, _ := strings.Cut(string(maps), "/"+name+"\n")
	_, rest, _ = strings.Cut(rest, "\nRss:")
	if _, serr := fmt.Sscan(rest, &kib); err != nil || serr != nil {
		t.Errorf("find the map of %s: %v", name, errors.Join(err, serr))
	}
	return kib
}
