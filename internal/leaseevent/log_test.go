package leaseevent

import (
	"net/netip"
	"reflect"
	"testing"
)

func sample(index uint64, kind Kind) Event {
	return Event{Clock: 1e12, Index: index, Kind: kind, Reason: "line", Source: "kea", Prefix: netip.MustParsePrefix("2001:db8:1::/56"),
		Delegated: true, Time: 1e12 - 5, Valid: 7200, DUID: []byte{0, 3}, Chain: make([]byte, 100), Options: []byte{1},
		LeftOut: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}
}

// A reader gets exactly the events after its position, or learns that they are gone.
func TestReaderGoesOnFromAnyPosition(t *testing.T) {
	l := New(3 * chunkSize)
	var all []Event
	for i := range uint64(1000) {
		e, renewal := sample(1+i/3, Begin), sample(1+i/3, Renew)
		if i == 900 {
			e.Options = make([]byte, 2*chunkSize)
		}
		l.Add(&e)
		l.Add(&renewal)
		all = append(all, e)
	}
	kept := 0
	for i, from := range all {
		got := []Event{}
		next, ok := l.Changes.After(from.Position)
		for ; len(next) > 0; next, _ = l.Changes.After(next[len(next)-1].Position) {
			got = append(got, next...)
		}
		if ok {
			kept++
		}
		if kept > 0 && !reflect.DeepEqual(got, all[i+1:]) {
			t.Fatalf("after event %d of %d there are %d others", i, len(all), len(got))
		}
	}
	if kept < 100 || kept > 500 {
		t.Errorf("%d events are kept, want those of three chunks", kept)
	}
	undone := all[990].Position
	undone.Clock++
	if _, ok := l.Changes.After(undone); ok {
		t.Error("a position of another history is accepted")
	}
	l.Restart(2e12, 5000)
	if _, ok := l.Changes.After(all[999].Position); ok {
		t.Error("a position from before a snapshot is accepted")
	}
}

func TestResumeAfterRenewal(t *testing.T) {
	l := New(DefaultSize)
	for i, kind := range []Kind{Begin, Renew, End, Renew} {
		l.Add(new(sample(uint64(1+i), kind)))
	}
	for from, want := range map[uint64]uint64{1: 1, 2: 1, 3: 3, 4: 3, 5: 0} {
		if at, ok := l.Resume(&l.Changes, sample(from, 0).Position); ok != (want > 0) || ok && at.Index != want {
			t.Errorf("from entry %d: %v, %v; want entry %d", from, at, ok, want)
		}
	}
}

func TestAddDoesNotAllocate(t *testing.T) {
	l, e := New(0), sample(1, Begin)
	if n := testing.AllocsPerRun(10_000, func() { l.Add(&e) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestParsePosition(t *testing.T) {
	for text, valid := range map[string]bool{"17-2-3": true, "17-2": false, "17-2-3x": false, "017-2-3": false, "": false} {
		if p, err := ParsePosition(text); (err == nil) != valid || valid && p != (Position{17, 2, 3}) {
			t.Errorf("%q: %v, %v", text, p, err)
		}
	}
}
