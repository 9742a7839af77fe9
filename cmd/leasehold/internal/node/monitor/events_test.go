package monitor

import (
	"slices"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// TestEventsOfABadNight: a hidden finding neither ends nor begins again, a relay is seen to move, and its many answers are one event.
func TestEventsOfABadNight(t *testing.T) {
	var h history
	var got []string
	see := func(askedAt, finding, subject string) {
		now := h.last.GetTimeMs() + 1000
		o := &adminv1.Overview{TimeMs: now, Status: &adminv1.StatusResponse{Leader: "n2", Nodes: []*adminv1.NodeStatus{{Name: "n1", Ready: finding == ""}}},
			Relays: &adminv1.RelayReport{Answers: []*adminv1.Relay{{Name: "bng", Queries: []*adminv1.RelayQuery{{Node: askedAt, LastMs: now, Leases: 2}}}}}}
		if finding != "" {
			o.Findings = []*diagnose.Finding{diagnose.New(finding, &diagnose.Finding{Subject: subject, Title: finding})}
		}
		got = nil
		for _, e := range slices.Backward(h.update(o).GetEvents()) {
			got = append(got, e.GetText())
		}
	}
	see("n1", "", "")
	see("n2", diagnose.NodeDown, "n1")
	see("n2", diagnose.NoQuorum, "")
	see("n2", diagnose.NodeDown, "n1")
	for range 2 * maxEvents {
		see("n2", "", "")
	}
	want := []string{"node-down", "bng has moved from n1 to n2", "no-quorum", "No longer reported: no-quorum", "No longer reported: node-down",
		"bng asked n2 and got 2 IPv6 leases in 1 ms"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
