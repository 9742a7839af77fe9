package fsm

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestAwaitedSourceKeepsItsLeases: two programs have a lease each, which runs out during an outage. Only the first is awaited.
func TestAwaitedSourceKeepsItsLeases(t *testing.T) {
	for _, grace := range []time.Duration{0, time.Hour, 1000 * time.Hour} {
		f, b := newFSM(t), newLog(t)
		apply(t, f, b.add(AppendGrace(nil, grace)))
		apply(t, f, b.changes(Session{"awaited", 1, 1}, upsert(1)))
		apply(t, f, b.changes(Session{"other", 1, 1}, upsert(2)))
		b.clock = b.clock.Add(100 * time.Hour)
		expect := func(when string, overdue int, stored uint64) {
			t.Helper()
			v, got := f.View(), 0
			defer v.Release()
			var c binding.Client
			for cursor := v.Select(binding.Query{}); cursor.Next(&c); {
				if e := &c.Entries[0]; e.Overdue(b.clock) {
					got += int(e.Source)
				}
			}
			if got != overdue || v.Len() != stored {
				t.Errorf("grace time %v, %s: the lease of source %d is overdue, and %d are stored; want %d and %d", grace, when, got, v.Len(), overdue, stored)
			}
		}
		apply(t, f, b.add(AppendAwait(nil, b.clock, []uint16{1, 999}), nil))
		expect("before a tick", 1, 2)
		apply(t, f, b.tick(100))
		f = restore(t, snapshotOf(t, f))
		expect("after a tick and a restart", 1, 1)
		apply(t, f, b.add(AppendAwait(nil, b.clock, nil), nil))
		apply(t, f, b.tick(100))
		expect("after the wait", 0, 0)
	}
}

func TestAwaitEntry(t *testing.T) {
	f, b := newFSM(t), newLog(t)
	e, err := new(unpacker).open(b.add(AppendAwait(nil, 300, []uint16{1, 200}), nil).Data)
	errtest.Must(t, err)
	if want := []byte{0xac, 2, 2, 1, 0xc8, 1}; e.kind != 14 || !bytes.Equal(e.payload, want) {
		t.Errorf("type %d with %x, want 14 with %x", e.kind, e.payload, want)
	}
	for n := range e.payload {
		if err := f.applyAwait(opened{payload: e.payload[:n]}, &Result{}); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%d of %d octets: %v", n, len(e.payload), err)
		}
	}
}
