package diskspace

import (
	"io/fs"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Measure returns the free space in a data directory, and the size of its largest snapshot, both in octets. free is nil if it is unknown.
func Measure(dataDir string) (free *uint64, snapshot uint64) {
	var s unix.Statfs_t
	if unix.Statfs(dataDir, &s) == nil {
		free = new(uint64(max(s.Bavail, 0)) * uint64(s.Bsize))
	}
	_ = filepath.WalkDir(filepath.Join(dataDir, "snapshots"), func(_ string, d fs.DirEntry, err error) error { // files come and go meanwhile
		if err != nil {
			return nil
		}
		if info, err := d.Info(); err == nil {
			snapshot = max(snapshot, uint64(info.Size()))
		}
		return nil
	})
	return free, snapshot
}
