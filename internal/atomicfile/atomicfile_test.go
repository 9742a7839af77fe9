package atomicfile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// wantOnly fails unless path has the content, and is the only file in its folder.
func wantOnly(t *testing.T, path, content string) {
	t.Helper()
	got, err := os.ReadFile(path)
	errtest.Must(t, err)
	all, err := os.ReadDir(filepath.Dir(path))
	errtest.Must(t, err)
	if string(got) != content || len(all) != 1 {
		t.Errorf("content %q, want %q; the folder has %v", got, content, all)
	}
}

func TestReplace(t *testing.T) {
	for name, write := range map[string]func(string, []byte, fs.FileMode) error{"Write": Write, "WriteSynced": WriteSynced} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "file")
			errtest.Must(t, write(path, []byte("old"), 0o600))
			reader, err := os.Open(path)
			errtest.Must(t, err)
			defer reader.Close()
			errtest.Must(t, os.WriteFile(path+".new", []byte("left by a crash"), 0o600))
			errtest.Must(t, write(path, []byte("new"), 0o600))
			wantOnly(t, path, "new")
			if old, err := io.ReadAll(reader); err != nil || string(old) != "old" {
				t.Errorf("a reader of the old file got %q, %v", old, err)
			}
			if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
				t.Errorf("mode of %v, %v", info, err)
			}
			if err := write(filepath.Join(path+"-missing", "file"), nil, 0o600); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("in a missing folder: %v", err)
			}
		})
	}
}

func TestFailedWriteKeepsTheOldFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	errtest.Must(t, WriteSynced(path, []byte("old"), 0o600))
	err := StreamSynced(path, 0o600, func(w io.Writer) error {
		_, err := io.WriteString(w, "half")
		return errors.Join(err, syscall.ENOSPC)
	})
	if !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("error %v, want that of the write", err)
	}
	wantOnly(t, path, "old")
}

func TestFailedRenameRemovesTheTemporaryFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "folder")
	errtest.Must(t, os.Mkdir(path, 0o700))
	if err := WriteSynced(path, nil, 0o600); err == nil {
		t.Error("a file has replaced a folder")
	}
	if _, err := os.Stat(path + ".new"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the temporary file: %v", err)
	}
}
