package raftlog

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestOpenAfterCreationRanOutOfSpace lets the first Open fail after each page that it writes. With enough space, the next Open must succeed.
func TestOpenAfterCreationRanOutOfSpace(t *testing.T) {
	const child = "LEASEHOLD_TEST_FILE_SIZE_LIMIT"
	if os.Getenv(child) == "" { // the limit applies to a whole process, and would break the files that go test writes
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), child+"=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	var usual syscall.Rlimit
	errtest.Must(t, syscall.Getrlimit(syscall.RLIMIT_FSIZE, &usual))
	for pages := range 6 {
		for _, emptyFile := range []bool{false, true} {
			path := filepath.Join(t.TempDir(), "raft.db")
			if emptyFile {
				errtest.Must(t, os.WriteFile(path, nil, 0o600))
			}
			small := usual
			small.Cur = uint64(pages * os.Getpagesize())
			errtest.Must(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &small))
			_, err := Open(path)
			errtest.Must(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &usual))
			if err == nil || pages < 4 && !errors.Is(err, syscall.EFBIG) {
				t.Fatalf("space for %d pages: %v, want that the file is too large", pages, err)
			}
			wantNoTemporaryFile(t, path)
			l, err := Open(path)
			if err != nil {
				t.Errorf("after space for %d pages: %v", pages, err)
				continue
			}
			errtest.Must(t, errors.Join(l.StoreLog(&raft.Log{Index: 1}), l.Close()))
		}
	}
}
