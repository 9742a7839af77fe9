package raftlog

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"go.etcd.io/bbolt"

	"github.com/leasehold/leasehold/internal/atomicfile"
)

// createFile puts an initialised bbolt file at path, if path is missing or is an empty file. It leaves any other file unchanged.
//
// bbolt initialises a file in place, so a full disk or a crash can leave a part of the first pages. Open must refuse such a file, because a
// log that was cut off looks the same. So bbolt writes a temporary file, which is renamed when it is complete.
func createFile(path string) (err error) {
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dir.Close()) }() // releases the lock
	// Without the lock on the folder, a second process could replace the log that the first process has just created and opened.
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); errors.Is(err, syscall.EWOULDBLOCK) {
		return ErrInUse
	} else if err != nil {
		return fmt.Errorf("lock folder: %w", err)
	}
	if info, err := os.Lstat(path); err == nil && (info.Size() > 0 || !info.Mode().IsRegular()) {
		return nil
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	temporary, err := os.OpenFile(path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600) // truncates the file that a crash left
	if err != nil {
		return err
	}
	db, err := bbolt.Open(temporary.Name(), 0o600, &bbolt.Options{NoFreelistSync: true, Timeout: lockTimeout})
	if err == nil {
		err = db.Close()
	}
	return atomicfile.CommitSynced(temporary, path, err)
}
