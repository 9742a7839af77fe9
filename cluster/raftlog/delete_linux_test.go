package raftlog

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestDeletionReadsWhileOthersWrite: the pages of old entries come into memory while another writer has the log. So no writer waits for that.
func TestDeletionReadsWhileOthersWrite(t *testing.T) {
	const entries, deleted = 256, 250
	l := openTest(t, filepath.Join(t.TempDir(), "raft.db"))
	var all []*raft.Log
	for i := range uint64(entries) {
		all = append(all, entry(i+1, 1, 128<<10))
	}
	errtest.Must(t, l.StoreLogs(all))
	pages := 0
	if err := l.visitLeaves(span{1, deleted}, func(*page) error { pages++; return nil }); err != nil || pages < deleted/4 {
		t.Fatalf("%d pages: %v", pages, err)
	}
	read := readCounter(t)
	before, want := read(), pages*l.pageSize

	l.mu.Lock()
	done := make(chan error, 1)
	go func() { done <- l.DeleteRange(1, deleted) }()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(time.Minute); read()-before < want && time.Now().Before(end); {
		<-tick.C
	}
	ahead := read() - before
	l.mu.Unlock()

	err := <-done
	if first, _ := l.FirstIndex(); err != nil || first != deleted+1 {
		t.Errorf("the log begins at %d, want %d: %v", first, deleted+1, err)
	}
	if ahead < want {
		t.Errorf("of %d octets, only %d were read while another writer had the log", want, ahead)
	}
}

// readCounter returns a function that says how many octets this process has read, without what the function itself reads (proc_pid_io(5)).
func readCounter(t *testing.T) func() int {
	own := 0
	return func() (n int) {
		text, err := os.ReadFile("/proc/self/io")
		if _, serr := fmt.Sscanf(string(text), "rchar: %d", &n); err != nil || serr != nil {
			t.Fatalf("read /proc/self/io: %v, %v", err, serr)
		}
		n, own = n-own, own+len(text)
		return n
	}
}
