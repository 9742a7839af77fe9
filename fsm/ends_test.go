package fsm

import (
	"bytes"
	"net/netip"
	"testing"

	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/rapidtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// endOf is the newest end of client n's address, of whoever had it.
func endOf(t *testing.T, f *FSM, n int) (end binding.Entry) {
	t.Helper()
	v := f.View()
	defer v.Release()
	var c binding.Client
	for cursor := v.Select(binding.Query{By: binding.ByAddress, Key: binding.Key{Prefix: address(n)}, Ended: true}); cursor.Next(&c); {
		for _, e := range c.Entries {
			if e.State != binding.Active && e.Prefix == address(n) && e.Change > end.Change {
				end = e
			}
		}
	}
	if end.Change == 0 {
		t.Fatalf("no end of %v", address(n))
	}
	return end
}

// TestEndsThatNoSourceReports checks the LastTransaction of ended bindings. If the cluster itself ends a binding, the time of the client's last transaction
// stays. If a source reports the end, LastTransaction is the reported time of the end.
func TestEndsThatNoSourceReports(t *testing.T) {
	b, f := newLog(t), newFSM(t)
	s := Session{Source: "kea", Epoch: 1}
	next := func() Session { s.Sequence++; return s }
	brief := upsert(1)
	brief.Binding.Valid = 60
	apply(t, f, b.changes(next(), brief, upsert(2), upsert(3), upsert(4)))
	said := b.clock - 1000
	taken, moved := upsert(2), upsert(4)
	taken.Binding.DUID = []byte("another")
	moved.Binding.Chain, moved.Binding.LinkName = binding.AppendChain(nil, netip.Addr{}, []binding.Level{{Link: netip.MustParseAddr("2001:db8:b::1")}}), nil
	b.clock += 70_000
	apply(t, f, b.changes(next(), taken, release(3), moved))
	apply(t, f, b.tick(10))
	f = restore(t, snapshotOf(t, f))
	ended := map[int]binding.State{1: binding.Expired, 2: binding.Reassigned, 3: binding.Released, 4: binding.Moved}
	for n, state := range ended {
		want := said
		if n == 3 {
			want = b.clock - 500
		}
		if e := endOf(t, f, n); e.State != state || e.LastTransaction != want || e.Changed != b.clock {
			t.Errorf("end of %d is %v at %d, last transaction %d; want %v, %d", n, e.State, e.Changed, e.LastTransaction, state, want)
		}
	}
	// An expiry is not a transaction of the client. So if another source reports a renewal from before the expiry, the store must still accept the renewal.
	if r := apply(t, f, b.changes(Session{Source: "other", Epoch: 99, Sequence: 1}, upsert(1))); r.Counts.Changed != 1 {
		t.Errorf("a renewal before the end: %+v", r.Counts)
	}
}

// TestRestoreEqualsReplayWhenLevelsAreRaised raises the level somewhere in a log, and takes a snapshot somewhere.
func TestRestoreEqualsReplayWhenLevelsAreRaised(t *testing.T) {
	slowtest.Skip(t)
	own := 0
	rapidtest.CheckUntil(t, func() bool { return own > 0 }, func(t *rapid.T) {
		b := drawMoves(t)
		logs := b.logs
		at := rapid.IntRange(0, len(logs)).Draw(t, "raised behind")
		level := b.add(AppendLevel(nil, MaxLevel), nil)
		logs = append(append(logs[:at:at], level), logs[at:]...)
		for i, l := range logs {
			l.Index = uint64(i + 1)
		}
		cut := rapid.IntRange(0, len(logs)).Draw(t, "snapshot behind")
		whole, restored := newFSM(t), restore(t, snapshotAfter(t, logs[:cut]))
		whole.ApplyBatch(logs)
		restored.ApplyBatch(logs[cut:])
		if x, y := snapshotOf(t, whole), snapshotOf(t, restored); !bytes.Equal(x, y) {
			t.Fatalf("snapshots of %d and %d octets differ at %d", len(x), len(y), firstDifference(x, y))
		}
		v := whole.View()
		defer v.Release()
		var c binding.Client
		for cursor := v.Select(binding.Query{Ended: true}); cursor.Next(&c); {
			for _, e := range c.Entries {
				if e.State == binding.Moved && e.LastTransaction != e.Changed {
					own++
				}
			}
		}
	})
	if own == 0 {
		t.Error("no log has an end that keeps a last transaction")
	}
}
