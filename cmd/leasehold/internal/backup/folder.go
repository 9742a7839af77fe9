package backup

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/atomicfile"
)

const (
	timeLayout     = "20060102T150405Z"
	unfinishedName = "leasehold-unfinished"
)

// Add calls save to write a snapshot into a folder, and verifies the file. Only a complete backup gets its final name; then all but the newest
// keep backups are removed. Other files stay, and so do the backups of other clusters: a new, empty cluster must not replace them.
func Add(folder string, keep int, now time.Time, save func(file string) error) (file string, info fsm.SnapshotInfo, err error) {
	if err := removeOldest(folder, 0, func(name string) bool { return strings.HasPrefix(name, "."+unfinishedName) || name == unfinishedName }); err != nil {
		return "", info, err // these files are left by a run that was killed
	}
	temporary := filepath.Join(folder, unfinishedName)
	if err := save(temporary); err != nil {
		return "", info, err
	}
	if info, err = verify(temporary); err != nil {
		return "", info, errors.Join(fmt.Errorf("read the backup again: %w", err), os.Remove(temporary))
	}
	prefix := fmt.Sprintf("leasehold-%.8s-", info.ClusterID)
	file = filepath.Join(folder, prefix+now.UTC().Format(timeLayout))
	if err := atomicfile.RenameSynced(temporary, file); err != nil {
		return "", info, fmt.Errorf("name the backup: %w", err)
	}
	return file, info, removeOldest(folder, keep-1, func(name string) bool {
		when, ours := strings.CutPrefix(name, prefix)
		_, err := time.Parse(timeLayout, when)
		return ours && err == nil && name != filepath.Base(file) // the new backup stays, even if the clock was set back
	})
}

func verify(file string) (fsm.SnapshotInfo, error) {
	f, err := os.Open(file)
	if err != nil {
		return fsm.SnapshotInfo{}, err
	}
	defer f.Close()
	return fsm.VerifySnapshot(bufio.NewReaderSize(f, 1<<16))
}

// removeOldest removes old files from a folder. It considers only the files for which chosen returns true, sorted by name. The argument keep is
// how many files at the end of that list stay.
func removeOldest(folder string, keep int, chosen func(name string) bool) error {
	files, err := os.ReadDir(folder)
	files = slices.DeleteFunc(files, func(f os.DirEntry) bool { return !f.Type().IsRegular() || !chosen(f.Name()) })
	for _, f := range files[:max(0, len(files)-keep)] {
		err = errors.Join(err, os.Remove(filepath.Join(folder, f.Name())))
	}
	if err != nil {
		return fmt.Errorf("remove old backups: %w", err)
	}
	return nil
}
