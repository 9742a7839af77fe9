package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
)

// Create makes the data directory of the first node of a restored cluster, where there is none or an empty one. It writes log, term, snapshot
// and, last, the identity, so that no node starts in what a crash leaves. Of meta it uses index, term and configuration. After an error it
// removes what it has written.
func Create(dir string, id Identity, meta raft.SnapshotMeta, state raft.FSMSnapshot, logger *slog.Logger) error {
	_, err := os.Stat(dir)
	missing := errors.Is(err, fs.ErrNotExist)
	if err := create(dir, id, meta, state, logger); err != nil {
		return errors.Join(fmt.Errorf("%w: what was written is removed again", err), clearDir(dir, missing))
	}
	return nil
}

func create(dir string, id Identity, meta raft.SnapshotMeta, state raft.FSMSnapshot, logger *slog.Logger) (err error) {
	if err := makeDir(dir); err != nil {
		return fmt.Errorf("make data directory: %w", err)
	}
	s, err := Open(dir, Options{Logger: logger})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	// Raft goes on with the term after this one: entries after the snapshot must not be of an older term than it.
	if err := s.stable.SetUint64([]byte(keyCurrentTerm), meta.Term); err != nil {
		return err
	}
	_, tr := raft.NewInmemTransport("") // only to write addresses; nothing is sent
	defer func() { err = errors.Join(err, tr.Close()) }()
	sink, err := s.snapshots.Create(raft.SnapshotVersionMax, meta.Index, meta.Term, meta.Configuration, 1, tr)
	if err != nil {
		return err
	}
	if err := state.Persist(sink); err != nil {
		return err
	}
	return SaveIdentity(dir, id)
}

// clearDir removes from the data directory what a failed restoration of a cluster has made.
func clearDir(dir string, whole bool) error {
	if whole {
		return os.RemoveAll(dir)
	}
	var errs []error
	for _, name := range []string{identityFile, logFile, snapshotsDir} {
		errs = append(errs, os.RemoveAll(filepath.Join(dir, name)))
	}
	return errors.Join(errs...)
}
