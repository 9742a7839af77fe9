package ui

import (
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// renewalCharts returns the chart of a link's or a relay's renewals, or none if the node has not counted any. The height of a bar is what was
// due.
func renewalCharts(h *adminv1.RenewalHistory) []chart {
	if len(h.GetCame()) == 0 || len(h.GetMissed()) != len(h.GetCame()) || h.GetWidthMs() <= 0 {
		return nil
	}
	var points []point
	var came, missed uint64
	for i, n := range h.GetCame() {
		points = append(points, point{TimeMS: h.GetFirstMs() + int64(i)*h.GetWidthMs() + h.GetWidthMs()/2, Value: float64(n), Failed: float64(h.GetMissed()[i])})
		came, missed = came+n, missed+h.GetMissed()[i]
	}
	remark := dim("seen; too few of these clients are known to stay, so their loss is not noticed")
	if h.GetWatched() > 0 && h.GetIntervalMs() > 0 {
		remark = dim("seen, of " + formatNumber(came+missed) + " due; clients renew after " + diagnose.Span(time.Duration(h.GetIntervalMs())*time.Millisecond))
	}
	a := timeAxis{end: h.GetFirstMs() + int64(len(points))*h.GetWidthMs(), span: chartBars * time.Duration(h.GetWidthMs()) * time.Millisecond}
	c := a.chart("Renewals due and seen", formatNumber(came), remark)
	c.Points, c.Wide, c.BarsMean, c.BadBarsMean = points, true, "renewed, or new", "went missing"
	c.drawBars(a)
	return []chart{c}
}
