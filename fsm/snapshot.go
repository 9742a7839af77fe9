package fsm

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store"
)

// snapshot is the state after one log entry. It is written out while the state machine keeps applying entries.
type snapshot struct {
	header    header
	settings  []byte
	sources   []byte
	chain     []byte // the encoded rolling hash
	documents *documents
	view      *store.View
}

// Snapshot captures the current state for Raft: a view of the store, and copies of the settings and sessions, which are small.
func (f *FSM) Snapshot() (raft.FSMSnapshot, error) {
	if f.Level() < FloorLevel {
		return nil, fmt.Errorf("the cluster has not reached format level %d yet: %w", FloorLevel, raft.ErrNothingNewToSnapshot)
	}
	s := &snapshot{view: f.store.Load().Snapshot(), sources: f.sources.append(nil), documents: f.documents.Load()}
	s.header = header{level: f.Level(), index: s.view.Index(), term: f.term, clock: f.Clock()}
	s.chain = binary.BigEndian.AppendUint64(appendChain(nil, f.chain, f.mark), uint64(f.Ended()))
	if f.KeepsEvents() {
		s.chain = append(s.chain, 1)
	}
	if f.settings.ClusterID != "" {
		s.settings = f.settings.append(nil)
		s.header.cluster = [16]byte(s.settings)
	}
	return s, nil
}

// Persist writes the snapshot of the state to sink.
func (s *snapshot) Persist(sink raft.SnapshotSink) error {
	if err := s.write(sink); err != nil {
		// An error from Cancel would add nothing to the write error.
		_ = sink.Cancel()
		return fmt.Errorf("write snapshot of log entry %d: %w", s.header.index, err)
	}
	if err := sink.Close(); err != nil {
		return fmt.Errorf("finish snapshot of log entry %d: %w", s.header.index, err)
	}
	return nil
}

func (s *snapshot) write(w io.Writer) error {
	b, err := newBlockWriter(w, s.header)
	if err != nil {
		return err
	}
	type section struct {
		kind byte
		data io.WriterTo
	}
	var bindings io.WriterTo = s.view
	if s.header.level >= zstdLevel {
		bindings = compressed{s.view}
	}
	sections := []section{
		{sectionSettings, bytes.NewReader(s.settings)},
		{sectionSources, bytes.NewReader(s.sources)},
		{sectionStore, bindings},
		{sectionChain, bytes.NewReader(s.chain)},
		{sectionDocuments, bytes.NewReader(s.documents.append(nil))},
	}
	for _, section := range sections {
		if err := b.section(section.kind); err != nil {
			return err
		}
		if _, err := section.data.WriteTo(b); err != nil {
			return err
		}
	}
	return b.close()
}

// Release releases the snapshot's view of the store.
func (s *snapshot) Release() { s.view.Release() }

// Restore replaces the state with a snapshot. It first reads and verifies the whole snapshot, so after an error the state is unchanged.
// Views taken earlier stay valid.
//
// Restore refuses a snapshot that is older than the current state, for two reasons. Raft would have to apply all later entries again, but
// these entries may already be deleted from the log. Also, readers that have seen a later index would get older data.
func (f *FSM) Restore(from io.ReadCloser) error {
	defer from.Close()
	r, err := readSnapshot(from, f.config.Convert)
	if err != nil {
		if damage := from.Close(); damage != nil { // Close reports a damaged file, which is then the real cause
			err = damage
		}
		return fmt.Errorf("snapshot: %w", err)
	}
	if r.header.index < f.applied {
		return fmt.Errorf("snapshot ends at entry %d, but the state already has all up to %d", r.header.index, f.applied)
	}
	f.term, f.applied, f.chain = r.header.term, r.header.index, r.chain
	f.restored = r.store.Change()
	f.level.Store(r.header.level)
	f.news.Store(enoughNews) // it is not known what was applied since the checkpoint
	f.mu.Lock()
	f.settings, f.sources, f.mark, f.covered = r.settings, r.sources, r.mark, 0
	f.mu.Unlock()
	f.setDocuments(r.documents)
	f.clock.Store(int64(r.header.clock))
	f.maintained.Store(0)
	f.ended.Store(int64(r.ended))
	r.store.Continue(f.store.Load())
	f.store.Store(r.store)
	r.store.SetLevel(r.header.level)
	if r.keepsEvents {
		f.keepEvents(r.header.index, r.header.clock)
	}
	f.feed.Restart(r.store.Change())
	f.publish(r.header.index)
	return nil
}

// restored is what a snapshot holds.
type restored struct {
	header    header
	settings  Settings
	sources   sources
	store     *store.Store
	chain     uint64
	mark      Checkpoint
	ended     binding.Time
	documents [DocumentKinds]Document

	keepsEvents bool
}

// maxSmallSection is how large settings, sessions and the rolling hash may be in a snapshot.
const maxSmallSection = 2 << 20

func readSnapshot(from io.Reader, convert bool) (restored, error) {
	b, h, err := newBlockReader(from)
	if err != nil {
		return restored{}, err
	}
	if h.level < FloorLevel && !convert {
		return restored{}, errOld(h.level)
	}
	r := restored{header: h}
	settings, err := b.whole(sectionSettings, maxSmallSection)
	if err != nil {
		return restored{}, err
	}
	if len(settings) > 0 {
		if r.settings, err = parseSettings(settings); err != nil {
			return restored{}, fmt.Errorf("settings: %w", err)
		}
	}
	if id, _ := parseUUID(r.settings.ClusterID); id != h.cluster {
		return restored{}, fmt.Errorf("%w: header of cluster %s, settings of %s", ErrCorrupt, formatUUID(h.cluster), r.settings.ClusterID)
	}
	sessions, err := b.whole(sectionSources, maxSmallSection)
	if err != nil {
		return restored{}, err
	}
	if r.sources, err = parseSources(sessions); err != nil {
		return restored{}, fmt.Errorf("sources: %w", err)
	}
	if err := b.section(sectionStore); err != nil {
		return restored{}, err
	}
	restore := store.Restore
	if h.level >= zstdLevel {
		restore = restoreCompressed
	}
	if r.store, err = restore(b); err != nil {
		return restored{}, fmt.Errorf("bindings: %w", err)
	}
	if h.level >= hashLevel {
		chain, err := b.whole(sectionChain, maxSmallSection)
		if err != nil {
			return restored{}, err
		}
		if err := r.parseChain(chain); err != nil {
			return restored{}, fmt.Errorf("rolling hash: %w", err)
		}
	}
	if h.level >= documentLevel {
		documents, err := b.whole(sectionDocuments, maxDocumentsSection)
		if err != nil {
			return restored{}, err
		}
		if r.documents, err = parseDocuments(documents); err != nil {
			return restored{}, fmt.Errorf("documents: %w", err)
		}
	}
	// Old snapshots do not store FSM.Ended, so use the time of the newest batch. The header's clock would be wrong: it may come from a leader that ended no
	// leases, or from Succeed.
	if h.level < sessionLevel {
		r.ended = r.sources.fed()
	}
	return r, b.close()
}

// whole reads a section of the snapshot in one piece, of at most limit octets.
func (b *blockReader) whole(kind byte, limit int64) ([]byte, error) {
	if err := b.section(kind); err != nil {
		return nil, err
	}
	return io.ReadAll(io.LimitReader(b, limit))
}
