package problem

import (
	"slices"
	"testing"
)

func TestSummary(t *testing.T) {
	for _, tc := range []struct {
		problem                   Problem
		trouble, notice           string
		noRelayData, away6, away4 bool
	}{
		{Problem{Code: Unreachable, MissesLeases: true}, "x", "", false, true, true},
		{Problem{Code: Fault}, "x", "", false, false, false},
		{Problem{Code: Fault, MissesLeases: true}, "x", "", false, false, true},
		{Problem{Code: Notice}, "", "x", false, false, false},
		{Problem{Code: Notice, MissesLeases: true}, "", "x", false, false, true},
		{Problem{Code: NoRelayData}, "", "x", true, false, false},
		{Problem{Code: Recovering, MissesLeases: true}, "", "", false, true, true},
		{Problem{Code: Lagging, MissesLeases: true}, "", "", false, false, true},
	} {
		for ipv4, want := range map[bool]bool{false: tc.away6, true: tc.away4} {
			trouble, notice, noRelayData, away := List{tc.problem.With("x")}.Summary(ipv4)
			if trouble != tc.trouble || notice != tc.notice || noRelayData != tc.noRelayData || away != want {
				t.Errorf("%+v, IPv4 %v: trouble %q, notice %q, no relay data %v, away %v", tc.problem, ipv4, trouble, notice, noRelayData, away)
			}
		}
	}
}

func TestSeveralProblems(t *testing.T) {
	lost := Problem{About: "pushes", Code: Notice, Text: "no pushes", MissesLeases: true}
	l := List{}.Add(Problem{Code: Fault, Text: "a"}, lost, Problem{Code: Unreachable}, Problem{Code: NoRelayData, Text: "no relays"},
		Problem{Code: Fault, Text: "b"}, Problem{About: "another reader", Code: Fault, Text: "a"})
	if trouble, notice, noRelayData, away := l.Summary(false); trouble != "a; b" || notice != "no pushes; no relays" || !noRelayData || away {
		t.Errorf("trouble %q, notice %q, no relay data %v, away %v", trouble, notice, noRelayData, away)
	}
	if got := l.MissingLeases(); !slices.Equal(got, List{lost}) || l.Trouble() != "a; b" {
		t.Errorf("leases are missed because of %v, in %v", got, l)
	}
}

func TestSet(t *testing.T) {
	fault, notice, other := Problem{About: "the file", Code: Fault}, Problem{About: "the file", Code: Notice}, Problem{About: "the socket", Code: Fault}
	var s Set
	s.Declare(fault, notice)
	for i, step := range []struct {
		put    Problem
		before string
		want   List
	}{
		{other.With("in use"), "", List{other.With("in use")}},
		{notice.With("old"), "", List{notice.With("old"), other.With("in use")}},
		{other, "in use", List{notice.With("old")}},
		{fault.With("gone"), "", List{fault.With("gone"), notice.With("old")}},
		{fault.With("empty"), "gone", List{fault.With("empty"), notice.With("old")}},
	} {
		if before := s.Put(step.put); before != step.before || !slices.Equal(s.List(), step.want) || s.Has(step.put) != (step.put.Text != "") {
			t.Errorf("step %d: before %q, list %v", i, before, s.List())
		}
	}
}
