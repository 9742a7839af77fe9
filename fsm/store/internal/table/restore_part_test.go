package table_test

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/fsm/store/internal/btree"
	"github.com/leasehold/leasehold/fsm/store/internal/storetest"
	"github.com/leasehold/leasehold/fsm/store/internal/table"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// manyParts is a snapshot that is restored in several parts, and the store that it is of.
func manyParts(t *testing.T) (*store.Store, []byte) {
	t.Helper()
	s := storetest.NewAtNewestLevel()
	storetest.BenchLinks(s)
	storetest.FillStore(t, s, 40_000)
	v := s.Snapshot()
	defer v.Release()
	var b bytes.Buffer
	if _, err := v.WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	if b.Len() < table.FirstPart+3*table.NextPart {
		t.Fatalf("a snapshot of %d octets", b.Len())
	}
	return s, b.Bytes()
}

// TestRestoreInParts restores a snapshot whose parts are worked on side by side: the store is the one that wrote it.
func TestRestoreInParts(t *testing.T) {
	old, snapshot := manyParts(t)
	s, err := store.Restore(iotest.HalfReader(bytes.NewReader(snapshot)))
	errtest.Must(t, err)
	if err := storetest.CheckMemory(s); err != nil {
		t.Error(err)
	}
	before, v := old.View(), s.Snapshot()
	defer before.Release()
	defer v.Release()
	var again bytes.Buffer
	if _, err := v.WriteTo(&again); err != nil || !bytes.Equal(again.Bytes(), snapshot) {
		t.Errorf("written again it is another, %v", err)
	}
	if storetest.Table(old).Sums != storetest.Table(s).Sums || !maps.Equal(storetest.Table(s).Spots(), storetest.Table(old).Spots()) || storetest.Sources(s).All[0].Leases != storetest.Sources(old).All[0].Leases {
		t.Errorf("counts %+v, want %+v", storetest.Table(s).Sums, storetest.Table(old).Sums)
	}
	for _, x := range []struct {
		what string
		t, o *btree.Index
	}{{"addresses", storetest.Index(s, "addresses"), storetest.Index(old, "addresses")}, {"duids", storetest.Index(s, "duids"), storetest.Index(old, "duids")}, {"relays", storetest.Index(s, "relays"), storetest.Index(old, "relays")}, {"remotes", storetest.Index(s, "remotes"), storetest.Index(old, "remotes")}} {
		if got, want := allPairs(x.t), allPairs(x.o); string(got) != string(want) {
			t.Errorf("index of %s: %d octets of pairs differ from %d", x.what, len(got), len(want))
		}
	}
}

// allPairs is the pairs of an index, in order.
func allPairs(t *btree.Index) (out []byte) {
	var p btree.IndexPath
	for p.Seek(t.Root, t.Height, btree.Pair{}); p.Settle(); p.Slot++ {
		k := p.Pair()
		for _, n := range []uint32{k.KeyHash, k.Link, k.DUID} {
			out = append(out, byte(n>>24), byte(n>>16), byte(n>>8), byte(n))
		}
	}
	return out
}

// TestDamageInAnyPart has the first thing that is wrong reported, by the number of its record.
func TestDamageInAnyPart(t *testing.T) {
	_, snapshot := manyParts(t)
	broken := errors.New("broken disk")
	for name, tc := range map[string]struct {
		from io.Reader
		want error
		text string
	}{
		"cut":            {bytes.NewReader(snapshot[:len(snapshot)-9]), store.ErrSnapshot, "restore record 20000 of the store: invalid store snapshot: cut short"},
		"a failing disk": {io.MultiReader(bytes.NewReader(snapshot[:len(snapshot)/2]), iotest.ErrReader(broken)), broken, "restore record "},
		"count":          {bytes.NewReader(append(bytes.Clone(snapshot[:len(snapshot)-1]), 9)), store.ErrSnapshot, "ends after 20000 records, counts "},
		"order":          {bytes.NewReader(append(bytes.Clone(snapshot[:len(snapshot)-10]), snapshot[len(snapshot)/2:]...)), store.ErrSnapshot, "restore record 20000 of the store: "},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := store.Restore(tc.from); !errors.Is(err, tc.want) || !strings.Contains(err.Error(), tc.text) {
				t.Errorf("error %v, want %q", err, tc.text)
			}
		})
	}
}
