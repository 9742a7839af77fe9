package storage

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/raftlog"
	"github.com/leasehold/leasehold/internal/atomicfile"
	"github.com/leasehold/leasehold/internal/chore"
)

// The files of a snapshot: Raft's two, and ours.
const (
	stateFile    = "state.bin"
	metaFile     = "meta.json"
	metaSealFile = "meta.crc"
	unfinished   = ".tmp" // what the name of a snapshot ends with while it is written
)

// snapshotStore is Raft's store of snapshots in files, with three things mended. Raft verifies the state against a checksum in
// meta.json, but believes meta.json itself: so there is a checksum of that too, in meta.crc, which snapshots of the first
// version lack. Raft takes an older snapshot for a newest one that is damaged, though the log reaches back to the newest only:
// so the newest is all that Raft is shown, and it is whole or the node does not start. And what a full disk breaks off is
// removed.
type snapshotStore struct {
	raft.SnapshotStore
	dir     string
	storage *Storage
	logger  *slog.Logger
	damaged atomic.Bool           // the newest snapshot was damaged while the node ran: it takes another
	failed  atomic.Pointer[error] // the error about that damage
	owed    atomic.Bool           // the last attempt to take a snapshot has failed: the node tries again
	rest    func(time.Duration)
	hurry   atomic.Bool // the node is about to stop, and writes a snapshot as fast as it can
	ending  atomic.Bool // the node stops, and waits for no snapshot

	written  atomic.Uint64 // octets of all snapshots, also of those that were received
	covering atomic.Int64  // octets of log that the snapshots which are being written make needless
}

// ErrStopping is the error of reading or writing a snapshot after AbortSnapshots.
var ErrStopping = errors.New("the node is stopping")

// name is the name of a snapshot's directory: "term-index-milliseconds".
type name struct {
	term, index, time uint64
	text              string
}

func parseName(text string) (n name, ok bool) {
	n.text = text
	if _, err := fmt.Sscanf(text, "%d-%d-%d", &n.term, &n.index, &n.time); err != nil {
		return name{}, false
	}
	return n, text == fmt.Sprintf("%d-%d-%d", n.term, n.index, n.time)
}

// names are the finished snapshots in the node's data directory, the newest first.
func (s *snapshotStore) names() ([]name, error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return nil, fmt.Errorf("list snapshots: %w", err)
	}
	var out []name
	for _, e := range entries {
		if n, ok := parseName(e.Name()); ok && e.IsDir() {
			out = append(out, n)
		}
	}
	slices.SortFunc(out, func(a, b name) int {
		return -slices.Compare([]uint64{a.term, a.index, a.time}, []uint64{b.term, b.index, b.time})
	})
	return out, nil
}

// verify looks at the files of all snapshots before the node uses them, and returns the newest; zero if there is none. The state itself is
// verified when it is restored.
func (s *snapshotStore) verify() (raft.SnapshotMeta, error) {
	noted, _, err := s.storage.bolt.Snapshot()
	if err != nil {
		return raft.SnapshotMeta{}, err
	}
	names, err := s.names()
	if err != nil {
		return raft.SnapshotMeta{}, err
	}
	var newest raft.SnapshotMeta
	for i, n := range names {
		meta, err := s.check(n)
		switch {
		case i == 0 && err != nil:
			return raft.SnapshotMeta{}, err
		case i == 0:
			newest = meta
		case err != nil:
			s.logger.Warn("cannot use an older snapshot; it is not needed, and you may delete it", "error", err)
		}
	}
	if newest.Index < noted {
		return raft.SnapshotMeta{}, fmt.Errorf("snapshots in %q are %w: the newest ends at entry %d, but there was one that ended at entry %d", s.dir, raftlog.ErrDamaged, newest.Index, noted)
	}
	return newest, nil
}

// check reads what a snapshot's meta.json says, and verifies that against the snapshot's name, its checksum and the size of its state.
func (s *snapshotStore) check(n name) (raft.SnapshotMeta, error) {
	dir := filepath.Join(s.dir, n.text)
	bad := func(file, format string, args ...any) (raft.SnapshotMeta, error) {
		if err := fmt.Errorf(format, args...); ofTheNode(err) {
			return raft.SnapshotMeta{}, fmt.Errorf("read snapshot file %q: %w", filepath.Join(dir, file), err)
		}
		return raft.SnapshotMeta{}, fmt.Errorf("snapshot file %q is %w: %w", filepath.Join(dir, file), raftlog.ErrDamaged, fmt.Errorf(format, args...))
	}
	b, err := os.ReadFile(filepath.Join(dir, metaFile))
	if err != nil {
		return bad(metaFile, "%w", err)
	}
	want, err := metaSeal(b)
	if err != nil {
		return bad(metaFile, "%w", err)
	}
	seal, err := os.ReadFile(filepath.Join(dir, metaSealFile))
	sealed := err == nil
	if err != nil && !errors.Is(err, os.ErrNotExist) { // of the first version
		return bad(metaSealFile, "%w", err)
	}
	if sealed && string(seal) != want {
		return bad(metaFile, "wrong checksum: it is not that in %s", metaSealFile)
	}
	var meta raft.SnapshotMeta
	if err := json.Unmarshal(b, &meta); err != nil {
		return bad(metaFile, "%w", err)
	}
	if sealed && meta.Version > raft.SnapshotVersionMax {
		return raft.SnapshotMeta{}, fmt.Errorf("snapshot %q is %w: it has version %d, this version reads versions up to %d: run the newer version", dir, raftlog.ErrNewer,
			meta.Version, raft.SnapshotVersionMax)
	}
	if meta.ID != n.text || meta.Index != n.index || meta.Term != n.term || meta.Version != raft.SnapshotVersionMax {
		return bad(metaFile, "it is of another snapshot or version: %s, entry %d, term %d, version %d", meta.ID, meta.Index, meta.Term, meta.Version)
	}
	info, err := os.Stat(filepath.Join(dir, stateFile))
	if err != nil {
		return bad(stateFile, "%w", err)
	}
	if info.Size() != meta.Size {
		return bad(stateFile, "it has %d octets, want %d", info.Size(), meta.Size)
	}
	return meta, nil
}

// ofTheNode reports whether a snapshot file could not be read for a reason of the node's, such as too little memory, which says nothing
// about the file.
func ofTheNode(err error) bool {
	for _, reason := range []error{fs.ErrPermission, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM} {
		if errors.Is(err, reason) {
			return true
		}
	}
	return false
}

// List shows Raft the newest snapshot on the node's disk, if it is whole.
func (s *snapshotStore) List() ([]*raft.SnapshotMeta, error) {
	names, err := s.names()
	if err != nil || len(names) == 0 {
		return nil, err
	}
	meta, err := s.check(names[0])
	if errors.Is(err, raftlog.ErrDamaged) {
		return nil, s.fail(err)
	} else if err != nil {
		return nil, err
	}
	return []*raft.SnapshotMeta{&meta}, nil
}

// fail notes that the newest snapshot on the node's disk is damaged. A node that runs needs it no longer: it takes another. One that starts
// does not get far.
func (s *snapshotStore) fail(err error) error {
	s.failed.Store(&err)
	s.damaged.Store(true)
	return err
}

// Open opens the file with the state of a snapshot for Raft, after verifying its checksum.
func (s *snapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, r, err := s.SnapshotStore.Open(id)
	if err != nil {
		return nil, nil, s.stateDamaged(filepath.Join(s.dir, id, stateFile), err)
	}
	return meta, r, nil
}

// Create begins the files of a snapshot for Raft, and sets the count of octets of log since the newest snapshot to 0. If the snapshot is not
// finished, the count continues from its old value.
func (s *snapshotStore) Create(version raft.SnapshotVersion, index, term uint64, c raft.Configuration, cIndex uint64, tr raft.Transport) (_ raft.SnapshotSink, err error) {
	counted := s.storage.log.bytes.Swap(0)
	s.covering.Add(counted)
	defer func() {
		if err != nil {
			s.storage.log.bytes.Add(counted)
			s.covering.Add(-counted)
			s.note(err)
		}
	}()
	sink, err := s.SnapshotStore.Create(version, index, term, c, cIndex, tr)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("begin snapshot in %q: %w", s.dir, err), s.remove(fmt.Sprintf("%d-%d-", term, index)))
	}
	dir := filepath.Join(s.dir, sink.ID()+unfinished)
	if err := s.seal(dir); err != nil {
		return nil, errors.Join(fmt.Errorf("begin snapshot in %q: %w", s.dir, err), sink.Cancel(), s.remove(sink.ID()))
	}
	state, err := os.OpenFile(filepath.Join(dir, stateFile), os.O_WRONLY, 0)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("begin snapshot in %q: %w", s.dir, err), sink.Cancel(), s.remove(sink.ID()))
	}
	return &snapshotSink{SnapshotSink: sink, store: s, index: index, term: term, counted: counted, state: state, begun: time.Now()}, nil
}

// note records how an attempt to take or receive a snapshot has ended. Raft logs the failures.
func (s *snapshotStore) note(err error) {
	s.owed.Store(err != nil)
	chore.Note(s.logger, chore.Snapshot, err)
}

// SnapshotFailed records the failure of a snapshot, also one that the store cannot see. Another is due until one succeeds.
func (s *Storage) SnapshotFailed(err error) { s.snapshots.note(err) }

// seal writes the checksum of a snapshot's meta.json beside it.
func (s *snapshotStore) seal(dir string) error {
	b, err := os.ReadFile(filepath.Join(dir, metaFile))
	if err != nil {
		return err
	}
	seal, err := metaSeal(b)
	if err != nil {
		return err
	}
	return replaceFile(filepath.Join(dir, metaSealFile), []byte(seal))
}

// remove removes unfinished snapshots from the node's disk whose names begin so.
func (s *snapshotStore) remove(prefix string) error {
	paths, err := filepath.Glob(filepath.Join(s.dir, prefix+"*"+unfinished))
	for _, p := range paths {
		err = errors.Join(err, os.RemoveAll(p))
	}
	return err
}

// removeUnfinished removes the snapshots on the node's disk that a crash broke off; Raft never does.
func removeUnfinished(dir string, logger *slog.Logger) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return fmt.Errorf("look for unfinished snapshots: %w", err)
	}
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), unfinished) {
			continue
		}
		path := filepath.Join(dir, e.Name())
		if err := os.RemoveAll(path); err != nil {
			return fmt.Errorf("remove unfinished snapshot: %w", err)
		}
		logger.Info("removed unfinished snapshot", "path", path)
	}
	return nil
}

// metaSeal is the checksum of what is known about a Raft snapshot when its files are created: all of meta.json except the size and the
// checksum of the state, which are only known at the end. It is calculated from the text of the file, so a version of Raft's library whose
// struct has other fields gets the same result.
func metaSeal(meta []byte) (string, error) {
	d := json.NewDecoder(bytes.NewReader(meta))
	if begin, err := d.Token(); err != nil || begin != json.Delim('{') {
		return "", fmt.Errorf("no JSON object: %w", err)
	}
	var known []byte
	for d.More() {
		member, err := d.Token()
		if err != nil {
			return "", err
		}
		var value json.RawMessage
		if err := d.Decode(&value); err != nil {
			return "", err
		}
		switch member {
		case "CRC":
			continue
		case "Size":
			value = []byte("0") // as it was
		}
		known = fmt.Appendf(known, ",%q:%s", member, value)
	}
	if _, err := d.Token(); err != nil {
		return "", err
	}
	if len(known) == 0 {
		return "", fmt.Errorf("an empty object")
	}
	known[0] = '{'
	return fmt.Sprintf("%08x\n", crc32.Checksum(append(known, '}'), crc32.MakeTable(crc32.Castagnoli))), nil
}

// stateDamaged is the error about a snapshot whose state is not what its checksum says, or that cannot be read.
func (s *snapshotStore) stateDamaged(path string, err error) error {
	if ofTheNode(err) {
		return fmt.Errorf("read snapshot file %q: %w", path, err)
	}
	return s.fail(fmt.Errorf("snapshot file %q or its checksum in %q is %w: %w", path, filepath.Join(filepath.Dir(path), metaFile), raftlog.ErrDamaged, err))
}

// drop deletes snapshots from a stopped node's disk. After a crash each is complete, or marked as unfinished.
func (s *snapshotStore) drop(names []name) error {
	for _, n := range names {
		path := filepath.Join(s.dir, n.text)
		if err := os.Rename(path, path+unfinished); err != nil {
			return fmt.Errorf("delete old snapshot: %w", err)
		}
		if err := errors.Join(atomicfile.SyncDir(s.dir), os.RemoveAll(path+unfinished)); err != nil {
			return fmt.Errorf("delete old snapshot: %w", err)
		}
	}
	return nil
}
