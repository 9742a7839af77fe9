package election

import (
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/transport"
)

func TestCandidate(t *testing.T) {
	lost := func(term, index uint64) transport.Status {
		return transport.Status{Term: 5, Lost: true, MayStand: true, LastTerm: term, LastIndex: index}
	}
	unfit := func(s transport.Status) transport.Status {
		s.MayStand = false
		return s
	}
	var silent transport.Status
	follows := transport.Status{Term: 5}
	for _, tc := range []struct {
		name   string
		voters []transport.Status
		want   int
	}{
		{"equal logs", []transport.Status{silent, lost(5, 9), lost(5, 9)}, 1},
		{"the longer log", []transport.Status{silent, lost(5, 9), lost(5, 10)}, 2},
		{"the later term", []transport.Status{silent, lost(4, 99), lost(5, 10)}, 2},
		{"one alone", []transport.Status{silent, lost(5, 9), follows}, -1},
		{"one of two", []transport.Status{silent, lost(5, 9)}, -1},
		{"the first may not stand", []transport.Status{silent, unfit(lost(5, 9)), lost(5, 9)}, 2},
		{"the only one that could win may not stand", []transport.Status{silent, unfit(lost(5, 10)), lost(5, 9)}, -1},
		{"the leader answers again", []transport.Status{{Term: 5, Leads: true}, lost(5, 9), lost(5, 9)}, -1},
		{"a former leader answers", []transport.Status{{Term: 4, Leads: true}, lost(5, 9), lost(5, 9)}, 1},
		{"two of five", []transport.Status{silent, lost(5, 9), lost(5, 9), follows, follows}, -1},
		{"three of five can do without the longest log", []transport.Status{silent, unfit(lost(5, 10)), lost(5, 8), lost(5, 9), lost(5, 9)}, 3},
	} {
		if got, _ := candidate(tc.voters); got != tc.want {
			t.Errorf("%s: voter %d, want %d", tc.name, got, tc.want)
		}
	}
}

func TestElectionsCannotChaseEachOther(t *testing.T) {
	c := Config{HeartbeatTimeout: time.Second, ElectionTimeout: time.Second, ProbeInterval: 100 * time.Millisecond}
	var r restraint
	var now time.Duration
	for i, step := range []struct {
		term        uint64
		after, want time.Duration // in ms
	}{
		{2, 500, 0}, {2, 100, 0}, // the same leader is lost again
		{3, 600, 100}, {4, 700, 200}, {5, 800, 400}, {6, 1000, 800}, {7, 1400, 1600}, {8, 2200, 2000}, {9, 2600, 2000},
		{10, 4100, 0}, // a leader has lasted
	} {
		now += step.after * time.Millisecond
		if got := r.next(&c, step.term, now); got != step.want*time.Millisecond {
			t.Errorf("step %d: %v, want %d ms", i, got, step.want)
		}
	}
}
