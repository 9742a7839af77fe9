package fsm

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestGoldenOfLevel8 goes on from the snapshot of level 7 with what came with level 8: documents.
func TestGoldenOfLevel8(t *testing.T) {
	old, err := os.ReadFile(filepath.Join("testdata", "v7", "snapshot"))
	errtest.Must(t, err)
	f := restore(t, old)
	if f.Level() != level.Bounds || !bytes.Equal(snapshotOf(t, f), old) {
		t.Errorf("level %d after a snapshot of level 7, want the same octets again", f.Level())
	}
	b := newLog(t)
	b.clock += 4100_000
	b.logs = make([]*raft.Log, f.Applied())
	apply(t, f, b.add(AppendLevel(nil, 8), nil))
	d := Document{Version: 1, Author: "operator alice", Data: []byte("rules")}
	entry := b.add(AppendDocument(nil, DocumentRevocations, d))
	if stored := golden(t, "v8", "document.entry", entry.Data); !bytes.Equal(stored, entry.Data) {
		t.Errorf("a document is written differently now:\n%x\nlevel 8 is\n%x", entry.Data, stored)
	}
	d.Time = apply(t, f, entry).Clock
	want := golden(t, "v8", "snapshot", snapshotOf(t, f))
	if got := snapshotOf(t, f); !bytes.Equal(got, want) {
		t.Errorf("the snapshot is written differently now, from octet %d on", firstDifference(got, want))
	}
	if diff := cmp.Diff([DocumentKinds]Document{DocumentRevocations: d}, restore(t, want).documents.Load().byKind, cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("documents (-stored +restored):\n%s", diff)
	}
	for n := range len(entry.Data) - entryHeader {
		if err := newFSM(t).applyDocument(opened{payload: entry.Data[entryHeader : entryHeader+n]}, &Result{}); !errors.Is(err, ErrCorrupt) {
			t.Errorf("payload cut at %d: %v", n, err)
		}
	}
}

func TestOnlyTheNextVersionOfADocumentCounts(t *testing.T) {
	f, b := newFSM(t), newLog(t)
	apply(t, f, b.add(AppendLevel(nil, DocumentLevel), nil))
	for _, step := range []struct {
		version uint64
		data    string
		taken   bool
	}{{2, "early", false}, {1, "first", true}, {1, "rival", false}, {0, "none", false}, {2, "second", true}} {
		before, changed := f.Document(DocumentPolicy), f.DocumentsChanged()
		r := apply(t, f, b.add(AppendDocument(nil, DocumentPolicy, Document{Version: step.version, Data: []byte(step.data)})))
		want, signalled := string(before.Data), false
		if step.taken {
			want = step.data
		}
		select {
		case <-changed:
			signalled = true
		default:
		}
		if got := string(f.Document(DocumentPolicy).Data); got != want || signalled != step.taken || errors.Is(r.Err, ErrOutdated) == step.taken {
			t.Errorf("%+v: document %q, signalled %t, error %v", step, got, signalled, r.Err)
		}
	}
}

func TestLargestDocumentsSurviveASnapshot(t *testing.T) {
	f, b := newFSM(t), newLog(t)
	apply(t, f, b.add(AppendLevel(nil, DocumentLevel), nil))
	d := Document{Version: 1, Author: strings.Repeat("a", MaxAuthor), Data: bytes.Repeat([]byte{7}, MaxDocument)}
	for kind := range DocumentKinds {
		apply(t, f, b.add(AppendDocument(nil, kind, d)))
	}
	g := restore(t, snapshotOf(t, f))
	for kind := range DocumentKinds {
		if got := g.Document(kind); got.Author != d.Author || !bytes.Equal(got.Data, d.Data) {
			t.Errorf("kind %d: restored %d octets", kind, len(got.Data))
		}
	}
	d.Data = append(d.Data, 7)
	if _, err := AppendDocument(nil, DocumentPolicy, d); !errors.Is(err, binding.ErrInvalid) {
		t.Errorf("one octet more: %v", err)
	}
}
