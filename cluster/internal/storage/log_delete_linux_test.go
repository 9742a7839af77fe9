package storage

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// BenchmarkWriteWhileDeleting writes an entry every 5 ms, as the leader of a busy cluster does: first while old entries are deleted that
// are no longer in the system's cache, then as many alone. It reports the p90 of both, and their ratio. TMPDIR must be on a disk.
func BenchmarkWriteWhileDeleting(b *testing.B) {
	const old = 128 * deleteChunk
	var deleting, alone []time.Duration
	for b.Loop() {
		st := uncachedLog(b, old)
		next, tick := uint64(old+1), time.NewTicker(5*time.Millisecond)
		write := func() time.Duration {
			<-tick.C
			next++
			begin := time.Now()
			if err := st.log.StoreLog(&raft.Log{Index: next, Term: 1, Data: make([]byte, 3000)}); err != nil {
				b.Error(err)
			}
			return time.Since(begin)
		}
		done := make(chan error, 1)
		go func() { done <- st.log.DeleteRange(1, old) }()
		for len(done) == 0 {
			deleting = append(deleting, write())
		}
		for len(alone) < len(deleting) {
			alone = append(alone, write())
		}
		tick.Stop()
		errtest.Must(b, errors.Join(<-done, st.bolt.Close()))
	}
	p90 := func(took []time.Duration) float64 {
		slices.Sort(took)
		return took[len(took)*9/10].Seconds() * 1000
	}
	b.ReportMetric(p90(deleting), "ms-deleting")
	b.ReportMetric(p90(alone), "ms-alone")
	b.ReportMetric(p90(deleting)/p90(alone), "ratio")
}

// uncachedLog is a log of old entries, which a snapshot has replaced, and one more. Its file must be read from the disk.
func uncachedLog(b *testing.B, old uint64) *Storage {
	st, err := Open(b.TempDir(), Options{Logger: slog.New(slog.DiscardHandler), Failed: func(err error) { b.Error(err) }})
	errtest.Must(b, err)
	var logs []*raft.Log
	data := make([]byte, 3000)
	for i := range old + 1 {
		if logs = append(logs, &raft.Log{Index: i + 1, Term: 1, Data: data}); i%deleteChunk == 0 {
			err, logs = errors.Join(err, st.log.StoreLogs(logs)), nil
		}
	}
	errtest.Must(b, errors.Join(err, uncache(st.bolt.Path())))
	st.log.noteSnapshot(old, 1)
	return st
}

// uncache takes the file of a log out of this process's memory map, and then out of the system's cache.
func uncache(path string) error {
	maps, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(maps)) {
		var from, to uintptr
		if n, _ := fmt.Sscanf(line, "%x-%x", &from, &to); n == 2 && strings.HasSuffix(line, "/"+logFile+"\n") {
			if _, _, errno := unix.Syscall(unix.SYS_MADVISE, from, to-from, unix.MADV_DONTNEED); errno != 0 {
				return errno
			}
		}
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED), file.Close())
}
