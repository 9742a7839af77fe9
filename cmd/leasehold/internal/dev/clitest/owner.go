package clitest

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// RequireOwner fails the test unless a file, or a folder with all its contents, belongs to the user with this id.
func RequireOwner(t testing.TB, dir string, user uint32) {
	t.Helper()
	errtest.Must(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		info, lerr := os.Lstat(path)
		if err := errors.Join(err, lerr); err != nil {
			return err
		}
		if got := info.Sys().(*syscall.Stat_t).Uid; got != user {
			t.Errorf("%s belongs to user %d, want %d", path, got, user)
		}
		return nil
	}))
}
