package raftlog

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestNewerVersionWasHere opens files to which a newer version has written: what it has added is left as it is, and a newer format is
// refused as that, not as damage.
func TestNewerVersionWasHere(t *testing.T) {
	path := filepath.Join(t.TempDir(), "raft.db")
	key, value := []byte("Learned"), []byte("something")
	l := openTest(t, path)
	fill(t, l, 20)
	errtest.Must(t, errors.Join(l.Set(key, value), l.Close()))
	l = openTest(t, path)
	err := l.SetUint64([]byte("CurrentTerm"), 9)
	if got, gerr := l.Get(key); err != nil || gerr != nil || string(got) != string(value) {
		t.Fatalf("what a newer version has added is %q, %v, %v; want %q", got, gerr, err, value)
	}
	mark := func(n uint64) {
		t.Helper()
		asReleased(t, path, func(tx *bbolt.Tx) error { return tx.Bucket(bucketConf).SetSequence(n) })
	}
	errtest.Must(t, l.Close())
	whole, err := os.ReadFile(path)
	errtest.Must(t, err)
	for _, tc := range []struct {
		mark uint64
		want error
	}{{0, nil}, {formatMark(format), nil}, {formatMark(format + 1), ErrNewer}, {formatMark(format) ^ 2, ErrDamaged}, {2, ErrDamaged}} {
		mark(tc.mark)
		l, err := Open(path)
		if !errors.Is(err, tc.want) || errors.Is(err, ErrDamaged) != (tc.want == ErrDamaged) {
			t.Errorf("format %#x: %v, want %v", tc.mark, err, tc.want)
		}
		if l != nil {
			errtest.Must(t, l.Close())
		}
		errtest.Must(t, os.WriteFile(path, whole, 0o600))
	}
}
