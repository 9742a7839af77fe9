package raftlog

import (
	"bytes"
	"errors"
	"math"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestEachWriteLeavesItsExtent appends, with gaps too, deletes and votes in any order. After each step the newest record in the file is of the
// newest transaction: so each call of raft-boltdb is one transaction. A kill between an announcement and its write costs nothing.
func TestEachWriteLeavesItsExtent(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		path, has := filepath.Join(t.TempDir(), "raft.db"), map[uint64]bool{}
		l := openTest(t, path)
		defer func() { l.Close() }()
		err := l.SetUint64([]byte("CurrentTerm"), 1)
		for range rapid.IntRange(1, 8).Draw(r, "steps") {
			first := rapid.Uint64Range(1, 12).Draw(r, "first")
			last := first + rapid.Uint64Range(0, 3).Draw(r, "more")
			switch rapid.SampledFrom([]string{"store", "store", "delete", "vote", "kill"}).Draw(r, "what") {
			case "store":
				var batch []*raft.Log
				for i := first; i <= last; i++ {
					e := entry(i, 1, 10)
					batch, has[i], e.Extensions = append(batch, e), true, []byte("own")
				}
				err = errors.Join(err, l.StoreLogs(batch))
			case "delete":
				for i := first; i <= last; i++ {
					delete(has, i)
				}
				err = errors.Join(err, l.DeleteRange(first, last))
			case "vote":
				err = errors.Join(err, l.Set([]byte("Vote"), []byte{byte(first)}))
			case "kill":
				m, merr := readMeta(l.file, l.pageSize)
				err = errors.Join(err, merr, l.announce(l.spans.without(span{first, math.MaxUint64}).extent(m.tx+2)), l.Close())
				if first%2 == 0 { // and once more, when raft-boltdb has just opened the file
					err = errors.Join(err, boltStore(t, path).Close())
				}
				l = openTest(t, path)
			}
			m, merr := readMeta(l.file, l.pageSize)
			record, rerr := parseExtent(l.conf[string(keyExtent)])
			var e raft.Log
			if l.store.GetLog(l.extent.Load().last, &e) == nil && record.tx != m.tx {
				trailer, _, _ := cutTrailer(&e)
				record = trailer.extent
			}
			if _, ierr := inspectPages(l.file, m); errors.Join(err, merr, rerr, ierr) != nil || record != l.spans.extent(m.tx) {
				r.Fatalf("record %v of %v at transaction %d: %v", record, l.spans, m.tx, errors.Join(err, merr, rerr, ierr))
			}
			for i := range uint64(16) {
				if err := l.GetLog(i, &e); (err == nil) != has[i] || has[i] && !bytes.Equal(e.Extensions, []byte("own")) {
					r.Fatalf("entry %d, stored %v: %+v, %v", i, has[i], e, err)
				}
			}
		}
	})
}

// TestVoteIsOneTransaction: each transaction costs two syncs, and an election waits for them at the candidate and again at the voter.
func TestVoteIsOneTransaction(t *testing.T) {
	l := openTest(t, filepath.Join(t.TempDir(), "raft.db"))
	before, err := readMeta(l.file, l.pageSize)
	errtest.Must(t, errors.Join(err, l.Set([]byte("Vote"), []byte("x"))))
	after, err := readMeta(l.file, l.pageSize)
	errtest.Must(t, err)
	if got := after.tx - before.tx; got != 1 {
		t.Errorf("%d transactions, want 1", got)
	}
}
