package ingest

import (
	"log/slog"
	"testing"
	"time"

	"github.com/leasehold/leasehold/fsm/store"
	"github.com/leasehold/leasehold/internal/proof"
	ingestv1 "github.com/leasehold/leasehold/proto/ingest/v1"
)

// TestStoppedServerOfAPairIsNoStranger: a server that has stopped reports no state in its pair. Separate source names would be the wrong cure.
func TestStoppedServerOfAPairIsNoStranger(t *testing.T) {
	alone := &ingestv1.Report{Away: new(false), Trouble: "a notice"}
	paired := &ingestv1.Report{PairState: partnerDown}
	stopped := &ingestv1.Report{Away: new(true), Trouble: "connection refused"}
	for name, tc := range map[string]struct {
		a, b   *ingestv1.Report
		shared bool
	}{
		"two servers alone":                 {alone, alone, true},
		"one alone beside one of a pair":    {paired, alone, true},
		"one alone beside one that stopped": {alone, stopped, true},
		"the partner has stopped":           {paired, stopped, false},
		"this one has stopped":              {stopped, paired, false},
		"both have stopped":                 {stopped, stopped, false},
	} {
		agent := func(instance string, r *ingestv1.Report) Report {
			return Report{Connected: true, Report: &ingestv1.Report{Instance: instance, Away: r.Away, Trouble: r.Trouble, PairState: r.PairState}}
		}
		got := troubles("kea", "a", []Report{agent("a", tc.a), agent("b", tc.b)}, []store.Comparison{{Agent: "a", Others: []store.Others{{Agent: "b", Bindings: 1}}}}, time.Now())
		if shared := len(got) == 1 && got[0].reason == SharedName; shared != tc.shared || len(got) > 1 {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestLostLeasesAreNoTroubleAfterTheirEnd(t *testing.T) {
	agents := []Report{{Connected: true, Report: &ingestv1.Report{Instance: "a"}}}
	lost := []store.Comparison{{Agent: "a", Missing: 2, Until: 5000}}
	if before, after := troubles("kea", "a", agents, lost, time.UnixMilli(4999)), troubles("kea", "a", agents, lost, time.UnixMilli(5000)); len(before) != 1 || len(after) != 0 {
		t.Errorf("before their end: %v; after it: %v", before, after)
	}
}

// TestKeasOfOneDatabaseAreNoStrangers: agents that start together may each have sent all leases last, so the other's resync seems to lack them.
func TestKeasOfOneDatabaseAreNoStrangers(t *testing.T) {
	one, other, file, unknown := proof.Record{Complete: 1, Database: 1}, proof.Record{Complete: 1, Database: 2}, proof.Record{Complete: 1}, proof.Record{}
	for name, tc := range map[string]struct {
		a, b   proof.Record
		shared bool
	}{
		"one database":                   {one, one, false},
		"two databases":                  {one, other, true},
		"a database and a file":          {one, file, true},
		"two files":                      {file, file, true},
		"a file, and no look yet":        {file, unknown, true},
		"a database, and no look yet":    {one, unknown, false},
		"neither of them has looked yet": {unknown, unknown, false},
	} {
		r := newReports(slog.New(slog.DiscardHandler), fixedComparisons{{Agent: "a", Others: []store.Others{{Agent: "b", Bindings: 12}}}})
		for instance, record := range map[string]proof.Record{"a": tc.a, "b": tc.b} {
			r.newest[reporter{"kea", instance}] = &storedReport{session: &localSession{looks: looks{takes: true, newest: record}},
				Report: Report{Connected: true, Report: &ingestv1.Report{Instance: instance, Away: new(false)}}}
		}
		if got := r.troubles(reporter{"kea", "a"}); (len(got) == 1 && got[0].reason == SharedName) != tc.shared || len(got) > 1 {
			t.Errorf("%s: %v", name, got)
		}
	}
}

type fixedComparisons []store.Comparison

func (c fixedComparisons) Comparisons(string) []store.Comparison { return c }
