package ingest

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// Names of the Prometheus metrics that this package exports.
const (
	MetricSessions  = "leasehold_ingest_sessions"
	MetricForwarded = "leasehold_ingest_forwarded_sessions_total"
	MetricChanges   = "leasehold_ingest_changes_total"
	MetricRefused   = "leasehold_ingest_refused_vpn_total"
	MetricChainless = "leasehold_ingest_long_relay_chains_total"
	MetricAcks      = "leasehold_ingest_acknowledgements_total"
	MetricInvalid   = "leasehold_ingest_invalid_batches_total"
	MetricRewinds   = "leasehold_ingest_rewinds_total"
	MetricTroubled  = "leasehold_ingest_troubled_agents"
)

// Metrics holds the Prometheus metrics of a node's ingest service.
type Metrics struct {
	sessions  prometheus.Gauge
	forwarded prometheus.Counter
	changes   prometheus.Counter
	refused   prometheus.Counter
	chainless prometheus.Counter
	acks      prometheus.Counter
	invalid   prometheus.Counter
	rewinds   prometheus.Counter
	reports   atomic.Pointer[reports] // the reports of the service that uses these metrics
}

// NewMetrics creates the ingest metrics and registers them with r. If r is nil, they are not registered.
func NewMetrics(r prometheus.Registerer) *Metrics {
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	m := &Metrics{
		sessions:  prometheus.NewGauge(prometheus.GaugeOpts{Name: MetricSessions, Help: "Sessions of feeders on this node."}),
		forwarded: counter(MetricForwarded, "Sessions forwarded to the leader."),
		changes:   counter(MetricChanges, "Changes proposed here, as leader."),
		refused:   counter(MetricRefused, "Bindings refused because a relay's OPTION_VSS (RFC 6607) names a virtual network."),
		chainless: counter(MetricChainless, "Bindings stored without their relay chain because it is over 32 levels or 16 KiB."),
		acks:      counter(MetricAcks, "Acknowledgements sent to feeders from here, as leader: each may cover several batches."),
		invalid:   counter(MetricInvalid, "Batches refused because they hold something that may not be stored."),
		rewinds:   counter(MetricRewinds, "Times that a feeder was asked to send again because a batch was missing."),
	}
	if r != nil {
		r.MustRegister(m.sessions, m.forwarded, m.changes, m.refused, m.chainless, m.acks, m.invalid, m.rewinds)
		for _, reason := range []string{LostLeases, SharedName, PairCut, SameAgent, SlowLooks, NoAgent} {
			r.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: MetricTroubled, ConstLabels: prometheus.Labels{"reason": reason},
				Help: "Agents whose source needs attention, as the leader sees it: `leasehold sources` says why."}, func() float64 {
				if x := m.reports.Load(); x != nil {
					return float64(x.troubled(reason))
				}
				return 0
			}))
		}
	}
	return m
}

// converted counts a feeder's batch that became a log entry.
func (m *Metrics) converted(c *converter) {
	m.changes.Add(float64(len(c.changes)))
	m.refused.Add(float64(c.refused))
	m.chainless.Add(float64(c.chainless))
}
