package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/raftlog"
	"github.com/leasehold/leasehold/fsm"
)

// CheckFormat returns an error that wraps fsm.ErrOld if a starting node would have to read data with a format level below fsm.FloorLevel. CheckFormat
// examines the newest snapshot. If there is no snapshot, it examines the beginning of the log. It writes nothing.
func CheckFormat(dir string) (err error) {
	snapshots := &snapshotStore{dir: filepath.Join(dir, snapshotsDir)}
	names, err := snapshots.names()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if len(names) > 0 {
		file, err := os.Open(filepath.Join(snapshots.dir, names[0].text, stateFile))
		if err != nil {
			return fmt.Errorf("open the newest snapshot: %w", err)
		}
		return errors.Join(fsm.CheckSnapshotLevel(file), file.Close())
	}
	log, err := raftlog.OpenReadOnly(filepath.Join(dir, logFile))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	last, err := log.LastIndex()
	for index, ends := uint64(1), false; index <= last && !ends && err == nil; index++ {
		var entry raft.Log
		if err = log.GetLog(index, &entry); err == nil && entry.Type == raft.LogCommand {
			ends, err = fsm.ReadPrologue(entry.Data)
		}
	}
	return err
}

// OpenReadOnly is like OpenStopped, but changes no file. The caller may only read from the returned Storage.
func OpenReadOnly(dir string, logger *slog.Logger) (Identity, *Storage, error) {
	id, err := readIdentity(dir)
	if err != nil {
		return Identity{}, nil, err
	}
	bolt, err := raftlog.OpenReadOnly(filepath.Join(dir, logFile))
	if err != nil {
		return Identity{}, nil, withRepairHint(dir, err)
	}
	s := &Storage{dir: dir, bolt: bolt}
	if err := s.assemble(Options{Logger: logger, Failed: func(error) {}}); err != nil {
		return Identity{}, nil, errors.Join(err, bolt.Close())
	}
	return id, s, nil
}

// dropFirstEntry deletes log entry 1 if a snapshot includes that entry. This forces a leader to send the snapshot to an empty node, instead of the whole
// log. The log may begin with entries from below fsm.FloorLevel, which the empty node would refuse. Only an older release writes such entries, so one call
// when the node starts is enough.
func (s *Storage) dropFirstEntry() error {
	first, err := s.bolt.FirstIndex()
	if err != nil {
		return fmt.Errorf("look for the beginning of the log: %w", err)
	}
	if first != 1 || s.SnapshotIndex() == 0 {
		return nil
	}
	return s.cached.DeleteRange(1, 1)
}
