// Package atomicfile replaces a file in one step: it writes a temporary file in the same folder, and renames the temporary file. A reader sees
// the old content or the new content, never a part.
//
// The functions whose names end in Synced return only after the file and its directory entry are on the disk, so that a crash leaves the old
// file or the new one. Write does not sync: after a crash the file may be empty. Errors are those of package os, which name the operation and
// the file.
package atomicfile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// suffix is appended to a path to name its temporary file. So only one writer at a time may replace a path.
const suffix = ".new"

// Write replaces the file at path with data, without a sync. The temporary file is path.new; the umask applies to perm.
func Write(path string, data []byte, perm fs.FileMode) error {
	if err := os.WriteFile(path+suffix, data, perm); err != nil {
		return err
	}
	return os.Rename(path+suffix, path)
}

// WriteSynced is Write with a sync of the file and of its folder.
func WriteSynced(path string, data []byte, perm fs.FileMode) error {
	return StreamSynced(path, perm, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
}

// StreamSynced is WriteSynced for content that the callback write produces.
func StreamSynced(path string, perm fs.FileMode, write func(io.Writer) error) error {
	f, err := os.OpenFile(path+suffix, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, perm)
	if err != nil {
		return err
	}
	return CommitSynced(f, path, write(f))
}

// CommitSynced syncs and closes a temporary file that the caller has created and written, and renames it to path. writeErr is the result of
// the caller's writes. If it is not nil, or the file cannot be synced or renamed, the temporary file is removed and path stays as it was.
func CommitSynced(temporary *os.File, path string, writeErr error) error {
	err := writeErr
	if err == nil {
		err = temporary.Sync()
	}
	if err = errors.Join(err, temporary.Close()); err == nil {
		err = os.Rename(temporary.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(temporary.Name()))
	}
	return SyncDir(filepath.Dir(path))
}

// RenameSynced renames a file that is already synced, and syncs the folder of its new name.
func RenameSynced(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(to))
}

// SyncDir syncs a folder, so that the names created, renamed or removed in it survive a crash.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
