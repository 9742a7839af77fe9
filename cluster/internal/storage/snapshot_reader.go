package storage

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"hash/crc64"
	"io"
	"os"
	"path/filepath"

	"github.com/leasehold/leasehold/cluster/raftlog"
	"github.com/leasehold/leasehold/fsm"
)

// SnapshotReader reads the state of the newest snapshot for a node that starts, and verifies Raft's checksum at the same time: Raft itself
// would read the whole file once more for that. Damage is reported in place of io.EOF, so the damaged state is never used. If the caller
// stops before the end, Close reads the rest and reports the damage.
type SnapshotReader struct {
	file  *os.File
	sum   hash.Hash64
	want  []byte
	store *snapshotStore
	ended error // io.EOF when all was read and is right
}

// openNewest opens the state of the newest snapshot for a node that starts; nil: there is none. A snapshot of a newer version is refused
// here, before Raft starts: Raft would change the directory before it reads the state.
func (s *snapshotStore) openNewest() (*SnapshotReader, error) {
	metas, err := s.List()
	if err != nil || len(metas) == 0 {
		return nil, err
	}
	path := filepath.Join(s.dir, metas[0].ID, stateFile)
	b, err := os.ReadFile(filepath.Join(s.dir, metas[0].ID, metaFile))
	if err != nil {
		return nil, s.stateDamaged(path, err)
	}
	var meta struct{ CRC []byte } // as Raft writes it
	if err := json.Unmarshal(b, &meta); err != nil {
		return nil, s.stateDamaged(path, err)
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, s.stateDamaged(path, err)
	}
	if _, err := fsm.VerifySnapshot(io.LimitReader(file, snapshotBegin)); errors.Is(err, fsm.ErrVersion) {
		return nil, errors.Join(fmt.Errorf("%w; the directory was not changed", err), file.Close())
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return nil, errors.Join(s.stateDamaged(path, err), file.Close())
	}
	return &SnapshotReader{file: file, sum: crc64.New(crc64.MakeTable(crc64.ECMA)), want: meta.CRC, store: s}, nil
}

// snapshotBegin is how many octets of a snapshot are read to find out which versions can read it. The part that says so is shorter.
const snapshotBegin = 4096

// Read reads from the state of the snapshot. It fails when the node stops, so that nothing waits for the rest.
func (r *SnapshotReader) Read(b []byte) (int, error) {
	if r.ended == nil && r.store.ending.Load() {
		r.ended = ErrStopping
	}
	if r.ended != nil {
		return 0, r.ended
	}
	n, err := r.file.Read(b)
	r.sum.Write(b[:n])
	switch {
	case err == io.EOF && bytes.Equal(r.sum.Sum(nil), r.want):
		r.ended = err
	case err == io.EOF:
		r.ended = r.store.stateDamaged(r.file.Name(), fmt.Errorf("wrong checksum"))
	case err != nil:
		r.ended = r.store.stateDamaged(r.file.Name(), err)
	}
	return n, r.ended
}

// Close closes the file with the state of the snapshot. It first reads what was not read, to find out whether it is damaged.
func (r *SnapshotReader) Close() error {
	_, err := io.Copy(io.Discard, r)
	return errors.Join(err, r.file.Close())
}

// checkNewest reads the newest snapshot and returns an error if it is damaged: a damaged one may look like a snapshot of a newer version.
func (s *snapshotStore) checkNewest() error {
	metas, err := s.List()
	if err != nil || len(metas) == 0 {
		return err
	}
	_, state, err := s.Open(metas[0].ID)
	if err != nil {
		return err
	}
	return state.Close()
}

// Name is the path of the file with the state.
func (r *SnapshotReader) Name() string { return r.file.Name() }

// Explain adds to an error of restoring the state which file it is about, and what the operator can do.
func (r *SnapshotReader) Explain(err error) error {
	dir := r.store.storage.dir
	err = fmt.Errorf("start raft on %q: cannot restore snapshot file %q: %w", dir, r.Name(), err)
	if !errors.Is(err, fsm.ErrVersion) && !errors.Is(err, raftlog.ErrDamaged) {
		return fmt.Errorf("%w. If the file is damaged: %s", err, repairHint(dir))
	}
	return withRepairHint(dir, err)
}
