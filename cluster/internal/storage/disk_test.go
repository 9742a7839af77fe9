package storage

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// failing is a log store whose disk fails while err is set.
type failing struct {
	raft.LogStore
	err error
}

func (f *failing) StoreLogs(logs []*raft.Log) error {
	if f.err != nil {
		return f.err
	}
	return f.LogStore.StoreLogs(logs)
}

func TestDiskErrorEndsEveryWrite(t *testing.T) {
	full := errors.New("no space left on device")
	var reported []error
	d := &disk{broken: func(err error) { reported = append(reported, err) }}
	inner := &failing{LogStore: raft.NewInmemStore()}
	s := &logStore{LogStore: inner, disk: d}
	stable := &stableStore{StableStore: raft.NewInmemStore(), disk: d}
	errtest.Must(t, s.StoreLog(&raft.Log{Index: 1, Data: []byte("0123456789")}))
	inner.err = full
	if err := s.StoreLog(&raft.Log{Index: 2, Data: []byte("01234")}); !errors.Is(err, full) {
		t.Errorf("write to a full disk: %v", err)
	}
	inner.err = nil
	for what, err := range map[string]error{
		"log": s.StoreLog(&raft.Log{Index: 2}), "compaction": s.DeleteRange(1, 1), "term": stable.SetUint64([]byte("k"), 1), "vote": stable.Set([]byte("k"), nil),
	} {
		if !errors.Is(err, full) {
			t.Errorf("%s after a failed write: %v, want the first error", what, err)
		}
	}
	if len(reported) != 1 || !errors.Is(reported[0], full) {
		t.Errorf("node got %v, want the first error once", reported)
	}
	if last, err := inner.LastIndex(); last != 1 || err != nil {
		t.Errorf("last index %d, %v; want 1", last, err)
	}
	if got := s.bytes.Load(); got < 10 {
		t.Errorf("octets counted: %d, want at least 10", got)
	}
}
