package cluster

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"hash/crc64"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/raftlog"
	"github.com/leasehold/leasehold/fsm"
)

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

// snapshotSink is a snapshot that is being written.
type snapshotSink struct {
	raft.SnapshotSink
	store       *snapshotStore
	index, term uint64
	counted     int64 // octets of log between the previous snapshot and this one; 0 once the snapshot is finished or abandoned
	closed      bool

	state *os.File  // the file that Raft's sink writes to
	step  int       // octets written since the node rested last
	begun time.Time // when it had rested
}

// A snapshot is written in steps. Each step is synced to the disk immediately: if the whole file were synced at the end, the Raft log would wait for
// all of it. Then the node rests for as long as the step took, so that a state of many gigabytes leaves half of a processor, a disk and a network to
// others. This also slows down a snapshot that another node sends.
const (
	snapshotStep = 8 << 20 // octets
	longestRest  = time.Second
)

// Write writes a piece of the snapshot to the node's disk. It fails when the node stops, so that nothing waits for the rest.
func (s *snapshotSink) Write(b []byte) (int, error) {
	if s.store.ending.Load() {
		return 0, errStopping
	}
	n, err := s.SnapshotSink.Write(b)
	if s.step += n; err != nil || s.step < snapshotStep {
		return n, err
	}
	if err := s.state.Sync(); err != nil {
		return n, fmt.Errorf("write snapshot in %q to the disk: %w", s.store.dir, err)
	}
	if !s.store.hurry.Load() {
		s.store.rest(min(time.Since(s.begun), longestRest))
	}
	s.step, s.begun = 0, time.Now()
	return n, nil
}

// Close finishes the files of a snapshot, and records in the Raft log's file that there is one. Raft calls it a second time; that does nothing.
func (s *snapshotSink) Close() error {
	if s.closed {
		return nil
	}
	s.closed = true
	if err := errors.Join(s.SnapshotSink.Close(), s.closeState()); err != nil {
		s.uncount()
		return errors.Join(fmt.Errorf("finish snapshot in %q: %w", s.store.dir, err), s.store.remove(s.ID()))
	}
	s.store.covering.Add(-s.counted)
	s.counted = 0
	s.store.damaged.Store(false)
	st := s.store.stores
	st.bolt.Advance(s.index)
	st.log.noteSnapshot(s.index, s.term)
	if err := st.log.disk.do("note snapshot", func() error { return st.bolt.SetSnapshot(s.index, s.term) }); err != nil {
		return err
	}
	return st.dropStale(s.index, s.term)
}

// Cancel abandons a snapshot that Raft has begun. Its files are removed, even when the disk is too full to record that.
func (s *snapshotSink) Cancel() error {
	s.uncount()
	err := errors.Join(s.SnapshotSink.Cancel(), s.closeState())
	return errors.Join(err, s.store.remove(s.ID()))
}

// uncount adds the octets of log before this snapshot to the count again, because it was not finished. Otherwise the next attempt would wait
// until the log has grown as much again, and the disk may be nearly full.
func (s *snapshotSink) uncount() {
	s.store.stores.log.bytes.Add(s.counted)
	s.store.covering.Add(-s.counted)
	s.counted = 0
}

// closeState closes the snapshot's own handle of its file; Raft may cancel a snapshot twice.
func (s *snapshotSink) closeState() error {
	state := s.state
	if s.state = nil; state == nil {
		return nil
	}
	return state.Close()
}

// startReader reads the state of the newest snapshot for a node that starts, and verifies Raft's checksum at the same time: Raft itself
// would read the whole file once more for that. Damage is reported in place of io.EOF, so the damaged state is never used. If the caller
// stops before the end, Close reads the rest and reports the damage.
type startReader struct {
	file  *os.File
	sum   hash.Hash64
	want  []byte
	store *snapshotStore
	ended error // io.EOF when all was read and is right
}

// openNewest opens the state of the newest snapshot for a node that starts; nil: there is none. A snapshot of a newer version is refused
// here, before Raft starts: Raft would change the directory before it reads the state.
func (s *snapshotStore) openNewest() (*startReader, error) {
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
	return &startReader{file: file, sum: crc64.New(crc64.MakeTable(crc64.ECMA)), want: meta.CRC, store: s}, nil
}

// snapshotBegin is how many octets of a snapshot are read to find out which versions can read it. The part that says so is shorter.
const snapshotBegin = 4096

// Read reads from the state of the snapshot. It fails when the node stops, so that nothing waits for the rest.
func (r *startReader) Read(b []byte) (int, error) {
	if r.ended == nil && r.store.ending.Load() {
		r.ended = errStopping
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
func (r *startReader) Close() error {
	_, err := io.Copy(io.Discard, r)
	return errors.Join(err, r.file.Close())
}

// stateDamaged is the error about a snapshot whose state is not what its checksum says, or that cannot be read.
func (s *snapshotStore) stateDamaged(path string, err error) error {
	if ofTheNode(err) {
		return fmt.Errorf("read snapshot file %q: %w", path, err)
	}
	return s.fail(fmt.Errorf("snapshot file %q or its checksum in %q is %w: %w", path, filepath.Join(filepath.Dir(path), metaFile), raftlog.ErrDamaged, err))
}
