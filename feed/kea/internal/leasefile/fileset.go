package leasefile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/feed/internal/retry"
	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/text"
)

// How often, and after which pause, the files are opened again if Kea has rotated them meanwhile. A rotation takes milliseconds, once an hour.
const (
	openAttempts = 50
	openPause    = 5 * time.Millisecond
)

// ErrRotating is wrapped when the files of a set kept changing while they were opened.
var ErrRotating = errors.New("lease files keep being rotated")

// disk is the file system of the lease files. Tests replace it.
type disk interface {
	Open(name string) (LeaseFile, error)
	Stat(name string) (fs.FileInfo, error)
	Siblings(beginning string) ([]string, error)
}

// LeaseFile is an open lease file: a *text.File.
type LeaseFile interface {
	io.ReaderAt
	io.Closer
	Name() string
	Stat() (fs.FileInfo, error)
}

// RealDisk is this machine's file system.
type RealDisk struct{}

// Open opens a text file in any encoding.
func (RealDisk) Open(name string) (LeaseFile, error) {
	f, err := text.Open(name)
	if err != nil {
		return nil, err
	}
	return f, nil
}

// Stat is os.Stat for a lease file.
func (RealDisk) Stat(name string) (fs.FileInfo, error) { return os.Stat(name) }

// Siblings returns the paths in one folder that begin with the given text.
func (RealDisk) Siblings(beginning string) (names []string, err error) {
	folder, start := filepath.Split(beginning)
	entries, err := os.ReadDir(filepath.Clean(folder))
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), start) {
			names = append(names, folder+e.Name())
		}
	}
	return names, err
}

// OpenSet opens a lease file and the files that Kea's lease file cleanup (LFC) has set aside, in the order for reading: .completed, or else .2
// (compacted) and .1 (rotated); then the file itself. LFC may rename them meanwhile. So OpenSet checks the names again when the files are open. It
// starts again if a name now belongs to another file, or if there is a rotated file but no current one. An open file that was renamed or removed
// is complete, because Kea closes it first.
func OpenSet(ctx context.Context, d disk, path string) ([]LeaseFile, error) {
	names := [...]string{path + ".completed", path + ".2", path + ".1", path}
	onlyRotated := true // every attempt has found a rotated file, and no current one
	for range openAttempts {
		files, err := openNames(d, names[:])
		if err != nil {
			return nil, err
		}
		same, err := sameFiles(d, names[:], files)
		if same {
			// One check is not enough. LFC may finish after .completed and .2 were checked. Then .1 is gone, which looks as if it had never existed.
			same, err = sameFiles(d, names[:], files)
		}
		switch completed, rotated, current := files[0], files[2], files[3]; {
		case err != nil:
			return nil, errors.Join(err, CloseFiles(files))
		case same && current == nil && rotated == nil && filepath.Base(path) == "-":
			return nil, errors.Join(fmt.Errorf("open lease file %s: %w (to read standard input, use --once --leases /dev/stdin)", path, fs.ErrNotExist), CloseFiles(files))
		case same && current == nil && rotated == nil:
			return nil, errors.Join(fmt.Errorf("open lease file %s: %w%s", path, fs.ErrNotExist, openHint(fs.ErrNotExist)), CloseFiles(files))
		case same && current != nil && completed != nil:
			return []LeaseFile{completed, current}, CloseFiles(files[1:3])
		case same && current != nil:
			return withoutNil(files), nil
		}
		onlyRotated = onlyRotated && same
		if err := CloseFiles(files); err != nil {
			return nil, err
		}
		if err := retry.PauseFor(ctx, openPause); err != nil {
			return nil, err
		}
	}
	if onlyRotated {
		return nil, fmt.Errorf("open lease file %s: %w: Kea has renamed it for a cleanup, and has made no new one. %s", path, fs.ErrNotExist, unwrittenAdvice)
	}
	return nil, fmt.Errorf("open lease file %s: %w", path, ErrRotating)
}

// OpenWithHeader is OpenSet, but waits a moment if the file is empty: Kea creates it, and then writes its header. It also opens one that stays empty.
func OpenWithHeader(ctx context.Context, d disk, path string) ([]LeaseFile, error) {
	for range openAttempts {
		files, err := OpenSet(ctx, d, path)
		if err != nil {
			return nil, err
		}
		info, err := files[len(files)-1].Stat()
		if err != nil {
			return nil, errors.Join(fmt.Errorf("look at open lease file: %w", err), CloseFiles(files))
		}
		if info.Size() > 0 || !info.Mode().IsRegular() { // a pipe, as from zcat, has no size
			return files, nil
		}
		if err := CloseFiles(files); err != nil {
			return nil, err
		}
		if err := retry.PauseFor(ctx, openPause); err != nil {
			return nil, err
		}
	}
	return OpenSet(ctx, d, path)
}

// openNames opens the named files, and returns one element for each name. The element is nil if the file does not exist.
func openNames(d disk, names []string) ([]LeaseFile, error) {
	files := make([]LeaseFile, len(names))
	for i, name := range names {
		f, err := d.Open(name)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, errors.Join(fmt.Errorf("open lease file: %w%s", err, openHint(err)), CloseFiles(files))
		} else if err == nil {
			files[i] = f
		}
	}
	return files, nil
}

// openHint returns advice for the operator about an error of opening the file; it may be empty.
func openHint(err error) string {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return ` (is it the "name" of Kea's "lease-database"? With MySQL, PostgreSQL or "persist": false, Kea writes no lease file: ` + keaconfig.NoFile + "). " + unwrittenAdvice
	case errors.Is(err, fs.ErrPermission):
		return " (run the agent as Kea's user, _kea on Debian, or in its group)"
	}
	return ""
}

// sameFiles reports whether each name still refers to the file that was opened under that name.
func sameFiles(d disk, names []string, files []LeaseFile) (bool, error) {
	for i, name := range names {
		now, err := d.Stat(name)
		switch absent := errors.Is(err, fs.ErrNotExist); {
		case err != nil && !absent:
			return false, fmt.Errorf("look at lease file again: %w", err)
		case absent != (files[i] == nil):
			return false, nil
		case absent:
			continue
		}
		then, err := files[i].Stat()
		if err != nil {
			return false, fmt.Errorf("look at open lease file: %w", err)
		}
		if !os.SameFile(now, then) {
			return false, nil
		}
	}
	return true, nil
}

func withoutNil(files []LeaseFile) []LeaseFile {
	return slices.DeleteFunc(slices.Clone(files), func(f LeaseFile) bool { return f == nil })
}

// CloseFiles closes the files that are not nil, and joins their errors.
func CloseFiles(files []LeaseFile) (err error) {
	for _, f := range withoutNil(files) {
		err = errors.Join(err, f.Close())
	}
	return err
}
