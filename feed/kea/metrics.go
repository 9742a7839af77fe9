package kea

import (
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

// Names of the metrics. Each has the label source.
const (
	MetricPushRequests   = "leasehold_feed_kea_push_requests_total"
	MetricPushUnread     = "leasehold_feed_kea_push_unread_total"
	MetricPushLate       = "leasehold_feed_kea_push_late_total"
	MetricPushTurned     = "leasehold_feed_kea_push_connections_turned_total"
	MetricPushedLeases   = "leasehold_feed_kea_pushed_leases_total"
	MetricDegradedLeases = "leasehold_feed_kea_degraded_leases_total"
	MetricLeftOut        = "leasehold_feed_kea_left_out_total"
	MetricAskedLeases    = "leasehold_feed_kea_asked_leases_total"
	MetricPossibleGaps   = "leasehold_feed_kea_gaps_total"
)

// ServerTotals has the counters of a Server, since it was created.
type ServerTotals struct {
	Requests uint64 // HTTP requests to the listener for Kea's lease updates, including unreadable ones
	Unread   uint64 // requests that could not be read
	Turned   uint64 // connections that were closed because there were too many
	Pushed   uint64 // leases and ends of leases that Kea's HA hook has sent
	Refused  uint64 // leases that could not be used, from any input
	Degraded uint64 // leases that were sent without their relay data or name, because these were invalid
	Late     uint64 // requests answered with an error because the cluster did not acknowledge in time
	LeftOut  uint64 // reports about a lease that were skipped because a newer one was known
	Asked    uint64 // leases that were looked up in Kea because it was unclear which report was the newest
	Resyncs  uint64 // completed resyncs
	Gaps     uint64 // times that changes may have been missed
}

// Totals returns the Server's counters. It is safe for concurrent use.
func (s *Server) Totals() ServerTotals {
	r := s.report
	return ServerTotals{Requests: r.Requests.Load(), Unread: r.Unread.Load(), Turned: r.Turned.Load(), Pushed: r.Pushed.Load(), Refused: r.Refused.Load(),
		Degraded: r.Degraded.Load(), Late: r.Late.Load(), LeftOut: r.LeftOut.Load(), Asked: r.Asked.Load(), Resyncs: r.Resyncs.Load(), Gaps: r.Gaps.Load()}
}

// serverMetric exports one counter of ServerTotals.
type serverMetric struct {
	name, help string
	value      func(*ServerTotals) uint64
	desc       *prometheus.Desc
}

// serverMetrics returns the metrics that are specific to a Server. Package feed exports those that every source has.
func serverMetrics() []serverMetric {
	all := []serverMetric{
		{name: MetricPushRequests, help: "Requests to the listener for pushes, also those that could not be read.", value: func(t *ServerTotals) uint64 { return t.Requests }},
		{name: MetricPushUnread, help: "Requests to the listener for pushes that could not be read.", value: func(t *ServerTotals) uint64 { return t.Unread }},
		{name: MetricPushLate, help: "Pushes answered with an error, because the cluster did not acknowledge in time; their leases are still sent.", value: func(t *ServerTotals) uint64 { return t.Late }},
		{name: MetricPushTurned, help: "Connections to the listener for pushes that were closed because there were too many.", value: func(t *ServerTotals) uint64 { return t.Turned }},
		{name: MetricPushedLeases, help: "Leases and ends that were pushed.", value: func(t *ServerTotals) uint64 { return t.Pushed }},
		{name: MetricDegradedLeases, help: "Leases stated without relay data or name, which could not be used.", value: func(t *ServerTotals) uint64 { return t.Degraded }},
		{name: MetricLeftOut, help: "Reports left out because a newer one about the same address was known.", value: func(t *ServerTotals) uint64 { return t.LeftOut }},
		{name: MetricAskedLeases, help: "Leases looked up in Kea because it was not clear which report was the newest.", value: func(t *ServerTotals) uint64 { return t.Asked }},
		{name: MetricPossibleGaps, help: "Times that something may have been missed; a full statement follows each.", value: func(t *ServerTotals) uint64 { return t.Gaps }},
	}
	for i := range all {
		all[i].desc = prometheus.NewDesc(all[i].name, all[i].help, []string{"source"}, nil)
	}
	return all
}

// Metrics is the Prometheus collector for the counters of Servers.
type Metrics struct {
	metrics []serverMetric

	mu      sync.Mutex
	servers map[string]*Server
}

// NewMetrics returns a collector for any number of Servers, and registers it with r unless r is nil.
func NewMetrics(r prometheus.Registerer) *Metrics {
	m := &Metrics{metrics: serverMetrics(), servers: map[string]*Server{}}
	if r != nil {
		r.MustRegister(m)
	}
	return m
}

// Follow adds the Server s to the collector. Its metrics get the label "source", with the given name as the value. An earlier Server with the
// same name is replaced.
func (m *Metrics) Follow(source string, s *Server) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.servers[source] = s
}

// Describe sends the descriptions of the Servers' metrics. It implements prometheus.Collector.
func (m *Metrics) Describe(out chan<- *prometheus.Desc) {
	for _, shown := range m.metrics {
		out <- shown.desc
	}
}

// Collect sends the current counters of every Server. It implements prometheus.Collector.
func (m *Metrics) Collect(out chan<- prometheus.Metric) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for source, server := range m.servers {
		t := server.Totals()
		for _, shown := range m.metrics {
			out <- prometheus.MustNewConstMetric(shown.desc, prometheus.CounterValue, float64(shown.value(&t)), source)
		}
	}
}
