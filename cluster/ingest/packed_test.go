package ingest

import (
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/test/errtest"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

func TestLargeEntriesArePacked(t *testing.T) {
	const flags, packed = 4, 2 // where they are in an entry
	changes := encoded(leases(0, 100))
	s := New(&elected{}, fsm.New(fsm.Config{}), nil, nil, nil)
	entry, err := newLocalSession(s, nil, session(), "").entry(&ingestv1.RawBatch{Sequence: 1, Changes: [][]byte{changes}}, time.Now())
	errtest.Must(t, err)
	if entry[flags] != packed || 2*len(entry) > len(changes) {
		t.Errorf("flags %d, %d octets for changes of %d", entry[flags], len(entry), len(changes))
	}
	if _, r := applied(t, entry, 1e12); r.Counts.Changed != 100 {
		t.Errorf("%+v", r.Counts)
	}
}
