package ui

import (
	"strings"
	"testing"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func TestChartsLeaveOutWhatWasNotMeasured(t *testing.T) {
	own := &adminv1.NodeStatus{Name: "n1", Ready: true}
	o := &adminv1.Overview{Node: "n1", TimeMs: 100_000, Status: &adminv1.StatusResponse{Nodes: []*adminv1.NodeStatus{own}}, History: &adminv1.History{}}
	check := func(rate, outcome string, parts int, untilNow bool) {
		t.Helper()
		c := overviewCharts(o)
		if c[1].Figure != rate || c[2].Remark.Text != outcome || strings.Count(c[1].Line, "M") != parts || strings.HasSuffix(c[1].Line, "H360") != untilNow {
			t.Errorf("%s changes a second, answers %q, the line %s", c[1].Figure, c[2].Remark.Text, c[1].Line)
		}
	}
	sample := func(ms int64) {
		o.History.Samples = append(o.History.Samples, &adminv1.Sample{TimeMs: ms, SpanMs: 5000, Changes: 180})
	}
	sample(5000)
	sample(10_000)
	check("36", "whole", 1, true)
	own.Ready, own.Reasons = false, []string{"isolated: x", "partial: x"}
	check("–", "this node's answers are partial", 1, false)
	own.Ready, own.Reasons = true, nil
	sample(95_000)
	check("36", "whole; not counted all the time", 2, true)
}
