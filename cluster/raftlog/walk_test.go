package raftlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestInspectionFindsWhatBboltWouldPanicOn damages the structure of a file. bbolt's scan for free pages may then panic in a separate
// goroutine, where guard cannot recover, so the inspection must refuse the file first.
func TestInspectionFindsWhatBboltWouldPanicOn(t *testing.T) {
	for name, c := range map[string]struct {
		confOnPage bool // bucket conf is too large to be stored in its header
		damage     func(t *testing.T, file []byte, conf, logs []byte)
	}{
		"inline bucket has a root page": {false, func(t *testing.T, file, conf, _ []byte) {
			binary.NativeEndian.PutUint64(conf, emptyLeafInFreePage(t, file))
		}},
		"page belongs to both buckets": {true, func(_ *testing.T, _, conf, logs []byte) { copy(conf[:8], logs) }},
		"keys of conf are out of order": {true, func(t *testing.T, file, _, _ []byte) {
			a, b := append([]byte("1"), appendSeal([]byte("x"), []byte("1"))...), append([]byte("3"), appendSeal([]byte("x"), []byte("3"))...)
			if !bytes.Contains(file, a) {
				t.Fatal("the file does not have the value")
			}
			copy(file, bytes.ReplaceAll(file, a, b))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "raft.db")
			l := openTest(t, path)
			fill(t, l, 120)
			if c.confOnPage {
				errtest.Must(t, errors.Join(l.Set([]byte("1"), []byte("x")), l.Set([]byte("2"), make([]byte, l.pageSize/2))))
			}
			errtest.Must(t, l.Close())
			sealAsReleased(t, path, span{13, 119}) // a sealed entry is also a valid value of bucket conf
			_, err := inspectFile(path)
			errtest.Must(t, err)
			file, err := os.ReadFile(path)
			errtest.Must(t, err)
			m, err := readMeta(bytes.NewReader(file), l.pageSize)
			errtest.Must(t, err)
			root := &page{head: file[m.root*m.pageSize:]}
			errtest.Must(t, root.parse(0, int64(m.pageSize)))
			buckets, err := root.values()
			errtest.Must(t, err)
			c.damage(t, file, buckets[0].value, buckets[1].value)
			errtest.Must(t, os.WriteFile(path, file, 0o600))
			if _, err := inspectFile(path); !errors.Is(err, ErrDamaged) {
				t.Errorf("%v, want that it is damaged", err)
			}
		})
	}
}

// emptyLeafInFreePage writes a valid, empty leaf into a free page of file, and returns the number of the page.
func emptyLeafInFreePage(t *testing.T, file []byte) uint64 {
	t.Helper()
	path := filepath.Join(t.TempDir(), "copy.db")
	errtest.Must(t, os.WriteFile(path, file, 0o600))
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoFreelistSync: true})
	errtest.Must(t, err)
	defer db.Close()
	tx, err := db.Begin(false)
	errtest.Must(t, err)
	defer tx.Rollback()
	for id := 2; ; id++ {
		info, err := tx.Page(id)
		if info == nil {
			t.Fatalf("no page is free: %v", err)
		}
		if info.Type == "free" {
			head := file[id*db.Info().PageSize:][:pageHeader]
			clear(head)
			binary.NativeEndian.PutUint64(head, uint64(id))
			binary.NativeEndian.PutUint16(head[8:], flagLeaf)
			return uint64(id)
		}
	}
}
