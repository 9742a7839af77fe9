package serving

import (
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/notready"
	"github.com/leasehold/leasehold/internal/partial"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// usual has the limits of the default configuration.
func usual() Limits {
	return Limits{FreshFor: 10 * time.Second, ReadHold: 5 * time.Second, MaxStaleness: 10 * time.Second, MaxIsolation: 24 * time.Hour}
}

// A change turns a healthy follower with the usual limits into the node of a test case.
type change func(*Facts, *Limits)

func lastConfirmed(age time.Duration) change { return func(f *Facts, _ *Limits) { f.Age = age } }
func withoutLeader(f *Facts, _ *Limits)      { f.KnowsLeader = false }
func cutOff(f *Facts, _ *Limits)             { f.Isolated, f.KnowsLeader = true, false }
func restarted(f *Facts, _ *Limits)          { f.Confirmed, f.Age = false, 0 }
func stalled(f *Facts, _ *Limits)            { f.DiskStalled = errors.New("stalled") }
func stops(f *Facts, _ *Limits)              { f.Draining = true }
func longStaleness(_ *Facts, l *Limits)      { l.MaxStaleness = 24 * time.Hour }

func readItsLog(age time.Duration) change {
	return func(f *Facts, _ *Limits) { f.Replayed, f.ReplayedAge = true, age }
}

// outcome is a Decision as the manual describes it.
type outcome struct {
	answer  Answer
	reasons string
	refusal partial.Refusal
	recent  bool
}

type testCase struct {
	name    string
	changes []change
	want    outcome
}

func (c testCase) check(t *testing.T) {
	t.Helper()
	f, l := Facts{Confirmed: true, Age: 100 * time.Millisecond, HasCluster: true, Listed: true, KnowsLeader: true}, usual()
	for _, change := range c.changes {
		change(&f, &l)
	}
	d := Decide(f, l)
	var kinds []string
	for _, text := range d.Reasons.Explain(f) {
		kinds = append(kinds, string(notready.KindOf(text)))
	}
	if got := (outcome{d.Answer, strings.Join(kinds, ", "), d.Alone.Refusal, d.Recent}); got != c.want {
		t.Errorf("%s: %+v, want %+v", c.name, got, c.want)
	}
}

// TestTableOfFailures has the cases of each row in the first table of docs/failures.md, and fails if the table gets another row.
func TestTableOfFailures(t *testing.T) {
	unaffected := testCase{"a node that is not affected", nil, outcome{answer: Complete}}
	minority := []testCase{
		{"at first", []change{lastConfirmed(3 * time.Second), cutOff}, outcome{answer: Complete, reasons: "isolated"}},
		{"after 5 s", []change{lastConfirmed(6 * time.Second), cutOff}, outcome{answer: Partial, reasons: "isolated, partial"}},
		{"later", []change{lastConfirmed(time.Hour), cutOff}, outcome{answer: Partial, reasons: "isolated, partial, no leader, stale"}},
		{"restarted", []change{restarted, cutOff, readItsLog(time.Hour)}, outcome{answer: Partial, reasons: "isolated, partial, no leader, replaying"}},
	}
	rows := map[string][]testCase{
		"one node of three": {unaffected},
		"the leader":        {{"during the election", []change{lastConfirmed(time.Second), withoutLeader}, outcome{answer: Complete}}},
		"a node's disk stalls": {unaffected,
			{"at first", []change{lastConfirmed(3 * time.Second), stalled}, outcome{answer: Complete, reasons: "disk"}},
			{"later", []change{lastConfirmed(time.Minute), stalled}, outcome{answer: Partial, reasons: "disk, partial"}}},
		"a node's files are damaged": {unaffected,
			{"diverged", []change{restarted, stops, func(f *Facts, _ *Limits) { f.Diverged = fsm.ErrDiverged }},
				outcome{reasons: "diverged, draining, replaying", refusal: partial.Damaged}}},
		"a node's disk is full": {unaffected,
			{"stopped", []change{stops, func(f *Facts, _ *Limits) { f.RaftEnded = true }}, outcome{answer: Complete, reasons: "draining, stopping"}}},
		"two nodes of three, or all, as in a power cut": minority,
		"the network between nodes, or a [site](requirements.md#two-or-three-sites)": append(minority, unaffected,
			testCase{"a line that loses packets", []change{lastConfirmed(time.Minute)}, outcome{answer: Partial, reasons: "partial, stale"}}),
		"the leader's line loses large packets": {unaffected,
			{"the former leader", []change{lastConfirmed(time.Minute)}, outcome{answer: Partial, reasons: "partial, stale"}}},
		"disks are slow, up to 0.5 s for an fsync": {{"some seconds behind", []change{lastConfirmed(5 * time.Second)}, outcome{answer: Complete}}},

		// Reads are still confirmed.
		"all lines between the nodes lose large packets": {unaffected},
		"no other node reaches the leader's port 5470":   {unaffected},

		// These are no facts about a node. The store decides what they mean for single leases.
		"an agent, or its network":                  {unaffected},
		"a DHCP server's machine":                   {unaffected},
		"one server of a pair":                      {unaffected},
		"the connection within a pair":              {unaffected},
		"a DHCP server's disk is full or read-only": {unaffected},
		"a DHCP server loses its database":          {unaffected},
		"DNS":                                       {unaffected},
		"certificates expire":                       {unaffected},

		"NTP: the clock of a node or DHCP server is wrong": {unaffected,
			{"a day ahead at a start alone", []change{restarted, cutOff, readItsLog(25 * time.Hour)},
				outcome{reasons: "isolated, no leader, replaying", refusal: partial.TooOld}}},
	}
	manual, err := os.ReadFile("../../../docs/failures.md")
	errtest.Must(t, err)
	_, table, _ := strings.Cut(string(manual), "|---|---|---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	for line := range strings.Lines(table) {
		failure := strings.TrimSpace(strings.Split(line, "|")[1])
		if len(rows[failure]) == 0 {
			t.Errorf("no case for the row %q", failure)
		}
		for _, c := range rows[failure] {
			c.name = failure + ": " + c.name
			c.check(t)
		}
		delete(rows, failure)
	}
	for failure := range rows {
		t.Errorf("the manual has no row %q", failure)
	}
}

// TestLimitsOfPartialAnswers follows the section Partial answers of docs/failures.md.
func TestLimitsOfPartialAnswers(t *testing.T) {
	old := lastConfirmed(time.Minute)
	for _, c := range []testCase{
		{"too old", []change{lastConfirmed(24 * time.Hour)}, outcome{reasons: "stale", refusal: partial.TooOld}},
		{"turned off", []change{old, func(_ *Facts, l *Limits) { l.MaxIsolation = 0 }}, outcome{reasons: "stale", refusal: partial.TurnedOff}},
		{"removed", []change{old, func(f *Facts, _ *Limits) { f.Removed = true }}, outcome{reasons: "removed, stale", refusal: partial.Removed}},
		{"just removed", []change{func(f *Facts, _ *Limits) { f.Removed = true }}, outcome{reasons: "removed"}},
		{"revoked", []change{old, func(f *Facts, _ *Limits) { f.Revoked = true }}, outcome{reasons: "revoked, stale", refusal: partial.Revoked}},
		{"refused by one member only", []change{func(f *Facts, _ *Limits) { f.Revoked = true }}, outcome{answer: Complete}},
		{"never up to date", []change{restarted, withoutLeader, func(f *Facts, _ *Limits) { f.HasCluster, f.Listed = false, false }},
			outcome{reasons: "joining, no leader, replaying", refusal: partial.NeverReady}},
		{"restored, leader", []change{restarted, func(f *Facts, _ *Limits) { f.Leads, f.HoldsReads = true, "why" }},
			outcome{reasons: "waiting", refusal: partial.Restored}},
		{"restored, follower", []change{restarted, func(f *Facts, _ *Limits) { f.LeaderHoldsReads = true }},
			outcome{reasons: "waiting", refusal: partial.Restored}},
		{"restored, alone", []change{restarted, cutOff, func(f *Facts, _ *Limits) { f.ReplayRefusal = partial.Restored }},
			outcome{reasons: "isolated, no leader, replaying", refusal: partial.Restored}},
		{"reads its snapshot", []change{restarted, func(f *Facts, _ *Limits) { f.Restoring = true }}, outcome{reasons: "restoring", refusal: partial.Starting}},
		{"catches up", []change{restarted}, outcome{reasons: "replaying", refusal: partial.Starting}},
		{"gets a snapshot", []change{restarted, func(f *Facts, _ *Limits) { f.SnapshotRead, f.SnapshotSize = 1, 2 }},
			outcome{reasons: "receiving, replaying", refusal: partial.Starting}},
		{"stops", []change{old, stops}, outcome{answer: Partial, reasons: "draining, stale"}},
		{"long max_staleness, no majority", []change{old, cutOff, longStaleness},
			outcome{answer: Partial, reasons: "isolated, partial, no leader, stale", recent: true}},
		{"long max_staleness, a majority", []change{old, longStaleness}, outcome{answer: Partial, reasons: "partial, stale"}},
		{"long max_staleness, restarted", []change{restarted, cutOff, readItsLog(time.Minute), longStaleness},
			outcome{answer: Partial, reasons: "isolated, partial, no leader, replaying"}},
		{"no max_staleness, in an election", []change{withoutLeader, func(_ *Facts, l *Limits) { l.MaxStaleness = 0 }}, outcome{}},
	} {
		c.check(t)
	}
}

// everyNode yields all combinations of facts, with ages on both sides of the usual limits.
func everyNode(yield func(Facts) bool) {
	for _, age := range []time.Duration{0, 7 * time.Second, time.Minute, 25 * time.Hour} {
		for bits := range 1 << 17 {
			next := func() bool {
				bits >>= 1
				return bits&1 != 0
			}
			bits <<= 1
			f := Facts{Confirmed: next(), Age: age, Isolated: next(), Restoring: next(), HasCluster: next(), Listed: next(),
				Removed: next(), Revoked: next(), LeaderHoldsReads: next(), Replayed: next(), ReplayedAge: age, Draining: next(), RaftEnded: next(),
				Leads: next(), KnowsLeader: next()}
			if next() {
				f.Diverged, f.Confirmed = fsm.ErrDiverged, false
			}
			if next() {
				f.DiskStalled = io.ErrNoProgress
			}
			if next() {
				f.HoldsReads = "why"
			}
			if next() {
				f.ReplayRefusal = partial.Damaged
			}
			if !yield(f) {
				return
			}
		}
	}
}

// TestQueriesMayLeaveOutFacts checks the shortcuts by which a Gate saves locks.
func TestQueriesMayLeaveOutFacts(t *testing.T) {
	l := usual()
	for f := range everyNode {
		d := Decide(f, l)
		if !l.isAlone(f.Contact) && (d.Answer == Partial || d.Alone != partial.Status{}) {
			t.Fatalf("%+v is not alone, but %+v", f, d)
		}
		fewer := f
		fewer.Revoked = f.Revoked && (f.Isolated || !l.isFresh(f.Contact))
		if got := Decide(fewer, l); got != d {
			t.Fatalf("%+v: %+v, but without the revocation %+v", f, d, got)
		}
		fewer.Draining, fewer.DiskStalled, fewer.RaftEnded, fewer.Leads, fewer.KnowsLeader = false, nil, false, false, false
		got := Decide(fewer, l)
		got.Reasons = d.Reasons
		if got != d {
			t.Fatalf("%+v: %+v, but with a query's facts %+v", f, d, got)
		}
	}
}

func TestReadyNodeAnswersCompletely(t *testing.T) {
	for f := range everyNode {
		if d := Decide(f, usual()); d.Reasons == 0 && d.Answer != Complete || f.Diverged != nil && d.Answer != None {
			t.Fatalf("%+v: %+v", f, d)
		}
	}
}

func TestNodeThatHasJustJoinedGivesPartialAnswers(t *testing.T) {
	f := Facts{Confirmed: true, Age: time.Minute, Listed: true}
	if d := Decide(f, usual()); d.Answer != Partial {
		t.Errorf("it gives none: %s", d.Alone.Refusal)
	}
}
