package fsm

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/fsm/binding"
)

func TestOnlyTheNextVersionOfADocumentCounts(t *testing.T) {
	f, b := newFSM(t), newLog(t)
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
