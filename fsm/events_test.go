package fsm

import (
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/leasehold/leasehold/internal/leaseevent"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/rapidtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

func eventsAfter(l *leaseevent.Log, p leaseevent.Position) (all []leaseevent.Event) {
	for next, _ := l.All.After(p); len(next) > 0; next, _ = l.All.After(next[len(next)-1].Position) {
		all = append(all, next...)
	}
	return all
}

func holderOf(e leaseevent.Event) string {
	return fmt.Sprint(e.DUID, e.Source, leaseevent.LineOf(false, e.Chain, e.Options))
}

// TestEventsLeadToTheState follows random logs by their events alone. A node that starts from a snapshot has the same events after it.
func TestEventsLeadToTheState(t *testing.T) {
	slowtest.Skip(t)
	seen := map[leaseevent.Kind]bool{}
	rapidtest.CheckUntil(t, func() bool { return len(seen) >= int(leaseevent.Doubt) }, func(t *rapid.T) {
		b := drawMoves(t)
		logs := slices.Clone(b.logs)
		number := rapid.Uint32Range(FloorLevel, MaxLevel).Draw(t, "level")
		logs = slices.Insert(logs, 1, b.add(AppendLevel(nil, number), nil), b.add(AppendEvents(nil), nil))
		one, late := leaseevent.New(1<<20), leaseevent.New(1<<20)
		f, g, held := newAtFloor(Config{Events: one}), newAtFloor(Config{Events: late}), map[netip.Prefix]string{}
		cut := rapid.IntRange(0, len(logs)-1).Draw(t, "snapshot behind")
		var atCut leaseevent.Position
		for i, l := range logs {
			before := one.All.Newest()
			l.Index = uint64(i + 1)
			f.Apply(l)
			for _, e := range eventsAfter(one, before) {
				if e.Kind == leaseevent.Proof || e.Kind == leaseevent.Unseen { // they change no holder
					continue
				}
				old := held[e.Prefix]
				switch seen[e.Kind] = true; {
				case e.Kind == leaseevent.Begin && old == "", e.Kind == leaseevent.Move && old != "" && old != holderOf(e):
					held[e.Prefix] = holderOf(e)
				case e.Kind == leaseevent.End && old == holderOf(e):
					delete(held, e.Prefix)
				case e.Kind == leaseevent.Renew && old == holderOf(e), e.Kind == leaseevent.Doubt:
				default:
					t.Fatalf("the holder was %q, and then came %+v", old, e)
				}
			}
			v, want := f.View(), map[netip.Prefix]string{}
			for e := range v.AsEvents {
				if e.Kind == leaseevent.Begin {
					want[e.Prefix] = holderOf(e)
				}
			}
			if !maps.Equal(held, want) || uint64(len(want)) != v.Len() {
				t.Fatalf("after entry %d the events say %v, and the state %v", l.Index, held, want)
			}
			if v.Release(); i == cut {
				atCut = one.All.Newest()
				errtest.Must(t, g.Restore(closer{snapshotReader(t, f)}))
			}
		}
		restored := late.All.Newest()
		applyCut(t, g, logs[cut+1:])
		if got, want := eventsAfter(late, restored), eventsAfter(one, atCut); !reflect.DeepEqual(got, want) {
			t.Fatalf("after the snapshot: %+v, want %+v", got, want)
		}
	})
}

func TestEventsAreKeptFromTheFirstReaderOn(t *testing.T) {
	for name, tc := range map[string]struct {
		before [][]byte
		kept   bool
	}{
		"a new cluster": {[][]byte{AppendLevel(nil, FloorLevel)}, false},
		"with a reader": {[][]byte{AppendLevel(nil, FloorLevel), AppendEvents(nil)}, true},
	} {
		b := newLog(t)
		for _, entry := range tc.before {
			b.add(entry, nil)
		}
		log, restoredLog := leaseevent.New(0), leaseevent.New(0)
		f, restored := newAtFloor(Config{Events: log}), newAtFloor(Config{Events: restoredLog})
		f.ApplyBatch(b.logs)
		errtest.Must(t, restored.Restore(closer{snapshotReader(t, f)}))
		first := b.changes(Session{Source: "kea", Epoch: 1, Sequence: 1}, upsert(1))
		reader, second := b.add(AppendEvents(nil), nil), b.changes(Session{Source: "kea", Epoch: 1, Sequence: 2}, upsert(2))
		for f, log := range map[*FSM]*leaseevent.Log{f: log, restored: restoredLog} {
			from := log.All.Newest()
			if apply(t, f, first); f.KeepsEvents() != tc.kept || (log.All.Newest() != from) != tc.kept {
				t.Errorf("%s: keeps events: %v, and has %v", name, f.KeepsEvents(), eventsAfter(log, from))
			}
			apply(t, f, reader)
			if _, ok := log.Resume(&log.All, from); ok != tc.kept {
				t.Errorf("%s: can go on from before the reader: %v", name, ok)
			}
			from = log.All.Newest()
			if apply(t, f, second); len(eventsAfter(log, from)) != 1 {
				t.Errorf("%s: after the reader came %v", name, eventsAfter(log, from))
			}
		}
	}
}
