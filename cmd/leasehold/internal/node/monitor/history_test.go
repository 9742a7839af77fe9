package monitor

import (
	"slices"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// TestHistoryIsBoundedAndLosesNoCount follows a node through a day, in which a finding comes and goes all the time.
func TestHistoryIsBoundedAndLosesNoCount(t *testing.T) {
	var h history
	var got *adminv1.History
	for i := range uint64(24 * 360) {
		o := &adminv1.Overview{Node: "n1", TimeMs: int64(i) * 10_000,
			Status: &adminv1.StatusResponse{Leader: "n1", Nodes: []*adminv1.NodeStatus{{Name: "n1", Ready: true, Bindings: i}}},
			Facts:  []*adminv1.NodeFacts{{Name: "n1", UptimeMs: 1e9, Answers: 3 * i, Failures: i, Changes: 20 * i}}}
		if i%2 == 1 {
			o.Findings = []*diagnose.Finding{{Id: "disk", Severity: diagnose.Warning, Subject: "n1", Title: "full"}}
		}
		got = h.update(o)
	}
	samples := got.GetSamples()
	if span := time.Duration(h.last.GetTimeMs()-samples[0].GetTimeMs()) * time.Millisecond; len(samples) > 420 || span > historySpan || span < historySpan-time.Minute {
		t.Errorf("%d samples over %v", len(samples), span)
	}
	for _, s := range samples {
		if n := s.GetSpanMs() / 10_000; s.GetChanges() != 20*n || s.GetAnswers() != 3*n || s.GetFailures() != n || s.GetLeases() != uint64(s.GetTimeMs()/10_000) {
			t.Fatalf("%v", s)
		}
	}
	if e := got.GetEvents(); len(e) != maxEvents || !slices.Equal([]string{e[0].GetText(), e[1].GetText()}, []string{"full", "No longer reported: full"}) {
		t.Errorf("%d events, the newest %v", len(e), e[:2])
	}
}
