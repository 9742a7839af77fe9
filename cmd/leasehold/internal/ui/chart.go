package ui

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	"github.com/leasehold/leasehold/internal/notready"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// chart is a current value and its history. It is drawn in a box of chartWidth by chartHeight, and its y axis begins at zero.
type chart struct {
	Title  string  `json:"title"`
	Span   string  `json:"span"`
	Figure string  `json:"figure"`
	Remark cell    `json:"remark"`
	Points []point `json:"points"`

	Top, Line, Area, Bars, BadBars string   `json:"-"` // the label of the upper edge (Top), and SVG paths (the others)
	BarsMean, BadBarsMean          string   `json:"-"` // the legend; "" for none
	Times                          []string `json:"-"`
	Wide                           bool     `json:"-"` // it takes the whole width of the page
}

type point struct {
	TimeMS int64   `json:"time_ms"`
	Value  float64 `json:"value"`
	Failed float64 `json:"failed,omitempty"`

	afterGap bool // nothing was measured between the point before and this one
}

const (
	chartWidth  = 360
	chartHeight = 60
	chartBars   = 60
	shortestBar = 5 * time.Second // the shortest interval between samples
)

// timeAxis is the time range that the charts show.
type timeAxis struct {
	end  int64 // milliseconds since 1970
	span time.Duration
}

// axisFor returns the time axis for the charts. It chooses the shortest of four fixed spans that contains all samples, so that the chart of a
// newly started node is readable.
func axisFor(o *adminv1.Overview) timeAxis {
	a, samples := timeAxis{end: o.GetTimeMs()}, o.GetHistory().GetSamples()
	for _, a.span = range []time.Duration{2 * time.Minute, 10 * time.Minute, time.Hour, 6 * time.Hour} {
		if len(samples) == 0 || a.end-samples[0].GetTimeMs() <= a.span.Milliseconds() {
			break
		}
	}
	return a
}

// position returns where a time is on the axis, from 0 to 1.
func (a timeAxis) position(ms int64) float64 {
	return min(max(1-float64(a.end-ms)/float64(a.span.Milliseconds()), 0), 1)
}

func (a timeAxis) chart(title, figure string, remark cell) chart {
	c := chart{Title: title, Figure: figure, Remark: remark, Span: map[time.Duration]string{2 * time.Minute: "2 minutes", 10 * time.Minute: "10 minutes", time.Hour: "1 hour", 6 * time.Hour: "6 hours"}[a.span]}
	for i := range 2 {
		c.Times = append(c.Times, time.UnixMilli(a.end).Add(-a.span*time.Duration(2-i)/2).UTC().Format("15:04"))
	}
	c.Times = append(c.Times, "now")
	return c
}

// axisMax returns a round number above all points, and its label.
func axisMax(points []point) (float64, string) {
	most := 1.0
	for _, p := range points {
		most = max(most, 1.1*(p.Value+p.Failed))
	}
	power := math.Pow(10, math.Floor(math.Log10(most)))
	most = math.Ceil(most/power) * power
	if most >= 1e6 {
		return most, strconv.FormatFloat(most/1e6, 'f', -1, 64) + " M"
	}
	return most, formatNumber(uint64(most))
}

// drawLine leaves out the times in which nothing was measured. If isCurrent, the last value holds until now.
func (c *chart) drawLine(a timeAxis, unit string, isCurrent bool) {
	most, label := axisMax(c.Points)
	if c.Top = label + unit; len(c.Points) == 0 {
		return
	}
	var line strings.Builder
	first := 0
	for i, p := range c.Points {
		fmt.Fprintf(&line, "L%.1f %.1f", chartWidth*a.position(p.TimeMS), chartHeight*(1-p.Value/most))
		isLast := i == len(c.Points)-1
		if isLast && isCurrent {
			fmt.Fprintf(&line, "H%d", chartWidth)
		}
		if isLast || c.Points[i+1].afterGap {
			part := "M" + line.String()[1:]
			c.Line += part
			c.Area += fmt.Sprintf("%sV%dH%.1fZ", part, chartHeight, chartWidth*a.position(c.Points[first].TimeMS))
			line.Reset()
			first = i + 1
		}
	}
}

func (c *chart) drawBars(a timeAxis) {
	n := min(chartBars, int(a.span/shortestBar))
	bars, width := make([]point, n), chartWidth/n-2
	for _, p := range c.Points {
		b := &bars[min(int(float64(n)*a.position(p.TimeMS)), n-1)]
		b.Value, b.Failed = b.Value+p.Value, b.Failed+p.Failed
	}
	most, label := axisMax(bars)
	c.Top = label + " in " + diagnose.Span(a.span/time.Duration(n))
	for i, b := range bars {
		const rectangle = "M%d %.1fv%.1fh%dv-%.1[3]fZ"
		x, fine, bad := i*chartWidth/n+1, chartHeight*b.Value/most, chartHeight*b.Failed/most
		if fine > 0 {
			c.Bars += fmt.Sprintf(rectangle, x, chartHeight-fine, fine, width)
		}
		if bad > 0 { // the bar has a minimum height, so that a single failure is visible
			c.BadBars += fmt.Sprintf(rectangle, x, chartHeight-fine-max(bad, 2), max(bad, 2), width)
		}
	}
}

// overviewCharts returns the three charts of the overview: leases, changes and answers.
func overviewCharts(o *adminv1.Overview) []chart {
	var answered, failed uint64
	var own *adminv1.NodeStatus
	for _, n := range o.GetStatus().GetNodes() {
		if n.GetName() == o.GetNode() {
			own = n
		}
	}
	a, rate := axisFor(o), "–"
	var points [3][]point
	samples, hasGap := o.GetHistory().GetSamples(), false
	for i, s := range samples {
		gap := i > 0 && s.GetTimeMs()-int64(s.GetSpanMs())-samples[i-1].GetTimeMs() > shortestBar.Milliseconds()
		hasGap = hasGap || gap
		perSecond := 1000 * float64(s.GetChanges()) / float64(max(s.GetSpanMs(), 1))
		points[0] = append(points[0], point{TimeMS: s.GetTimeMs(), Value: float64(s.GetLeases()), afterGap: gap})
		points[1] = append(points[1], point{TimeMS: s.GetTimeMs(), Value: perSecond, afterGap: gap})
		points[2] = append(points[2], point{TimeMS: s.GetTimeMs(), Value: float64(s.GetAnswers()), Failed: float64(s.GetFailures())})
		answered, failed, rate = answered+s.GetAnswers(), failed+s.GetFailures(), formatNumber(uint64(math.Round(perSecond)))
		if perSecond < 10 {
			rate = fmt.Sprintf("%.1f", perSecond)
		}
	}
	// Do not say "none refused" here, because queries from addresses outside the policy are not counted, and may have been refused.
	outcome := dim("whole")
	if len(points[2]) == 0 {
		outcome = dim("not counted yet")
	} else if failed > 0 {
		outcome = stateCell(critical, "whole, "+formatNumber(failed)+" refused or cut off")
	} else if hasGap {
		outcome = dim("whole; not counted all the time")
	}
	leases := formatNumber(own.GetBindings())
	all := []chart{a.chart("Leases", leases, dim("in force")), a.chart("Changes", rate, dim("a second")), a.chart("Answers to relays", formatNumber(answered), outcome)}
	isCurrent := len(own.GetReasons()) == 0 // only a ready node takes samples
	if !isCurrent {
		if outcome = dim("not counted now"); notready.Has(own.GetReasons(), notready.Partial) {
			outcome = stateCell(critical, "this node's answers are partial")
		}
		all = []chart{a.chart("Leases", leases, dim("in this node's copy")), a.chart("Changes", "–", dim("not measured now")), a.chart("Answers to relays", "–", outcome)}
	}
	for i := range all {
		all[i].Points = points[i]
	}
	all[0].drawLine(a, "", isCurrent)
	all[1].drawLine(a, "/s", isCurrent)
	all[2].drawBars(a)
	return all
}
