package fsm

import (
	"testing"

	"github.com/leasehold/leasehold/fsm/internal/level"
	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestLongestLeaseOfAnEnd: an entry may have the time from level 10 on, with and without the age of the data.
func TestLongestLeaseOfAnEnd(t *testing.T) {
	after := func(level uint32, end store.StatementEnd) error {
		f, b := newFSM(t), newLog(t)
		apply(t, f, b.add(AppendLevel(nil, level), nil))
		apply(t, f, b.add(AppendStatementBegin(nil, Session{"kea4", 7, 1}, store.Statement{Agent: "a", IPv4: true})))
		entry, err := AppendStatementEndWith(nil, Session{"kea4", 7, 2}, end)
		errtest.Must(t, err)
		return f.applyResync(opened{kind: TypeResyncEnd, payload: entry[len(appendEntryHeader(nil, TypeResyncEnd)):]}, &Result{Index: 3, Clock: f.Clock()})
	}
	for _, dated := range []bool{false, true} {
		end := store.StatementEnd{Dated: dated, LongestLease: 3600}
		errtest.Must(t, after(level.Proofs, end))
		if after(level.IPv4, end) == nil {
			t.Errorf("level 9 takes %+v", end)
		}
	}
}
