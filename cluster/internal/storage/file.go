package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/leasehold/leasehold/internal/atomicfile"
)

// replaceFile replaces a file in the node's data directory so that a crash leaves the old or the new one: it writes beside it, syncs,
// renames, and syncs the directory.
func replaceFile(path string, b []byte) error {
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".new-*")
	if err != nil {
		return err
	}
	_, err = f.Write(b)
	return atomicfile.CommitSynced(f, path, err)
}

// makeDir is os.MkdirAll with a sync of each new name. Without that, a crash may take a new folder with all the synced files in it.
func makeDir(dir string) error {
	parent := filepath.Dir(filepath.Clean(dir))
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) || parent == dir {
		return err
	}
	if err := makeDir(parent); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o750); err != nil { // another node may have made it meanwhile
		return err
	}
	return atomicfile.SyncDir(parent)
}

func copyFile(from, to string) (err error) {
	in, err := os.Open(from)
	if err != nil {
		return fmt.Errorf("copy: %w", err)
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o640)
	if err != nil {
		return fmt.Errorf("copy: %w", err)
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	if _, err := io.Copy(out, in); err != nil {
		return fmt.Errorf("copy %q: %w", from, err)
	}
	if err := out.Sync(); err != nil {
		return fmt.Errorf("copy %q: %w", from, err)
	}
	return nil
}
