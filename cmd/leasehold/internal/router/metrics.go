package router

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/diagnose"
)

type metrics struct {
	installed, unplaced, kept, inGrace, refused, silent, links, unknown, subscribed, lastAnswer prometheus.Gauge

	changes         *prometheus.CounterVec
	failures, flaws prometheus.Counter
	findings        *prometheus.GaugeVec
}

func newMetrics() *metrics {
	gauge := func(name, help string) prometheus.Gauge {
		return prometheus.NewGauge(prometheus.GaugeOpts{Name: "leasehold_routes_" + name, Help: help})
	}
	counter := func(name, help string) prometheus.CounterOpts {
		return prometheus.CounterOpts{Name: "leasehold_routes_" + name, Help: help}
	}
	m := &metrics{
		installed:  gauge("installed", "Routes that this program has in the kernel."),
		unplaced:   gauge("unplaced", "Delegated prefixes without a route, because their interface or next hop is not known."),
		kept:       gauge("kept", "Routes that stay although the servers lack their leases, or these can no longer be placed."),
		inGrace:    gauge("in_grace", "Leases that have run out, and keep their routes because no server gives a complete answer."),
		refused:    gauge("refused", "Changes of routes that the kernel refuses."),
		silent:     gauge("silent", "Routes whose next hop does not answer neighbour solicitations."),
		links:      gauge("links", "Links that the router asks for."),
		unknown:    gauge("links_unknown", "Those of them that the server does not know, such as the uplink."),
		subscribed: gauge("subscribed", "1 while a subscription reports changes at once."),
		lastAnswer: gauge("last_answer_timestamp_seconds", "When every link was last answered by bulk leasequery, in seconds since 1970."),
		changes:    prometheus.NewCounterVec(counter("changes_total", "Changes of routes, by event: add, change or remove."), []string{"event"}),
		failures:   prometheus.NewCounter(counter("query_failures_total", "Queries for a link that no server has answered completely.")),
		flaws:      prometheus.NewCounter(counter("unreadable_clients_total", "Clients in answers that could not be read, or whose relay data could not.")),
		findings: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: diagnose.RouterMetric, Help: "1 for each warning or critical finding about this router; at most 20 subjects for an id.",
		}, []string{"id", "subject", "severity"}),
	}
	for _, kind := range []string{eventAdd, eventChange, eventRemove} {
		m.changes.WithLabelValues(kind)
	}
	return m
}

func (m *metrics) register(r prometheus.Registerer) {
	r.MustRegister(m.installed, m.unplaced, m.kept, m.inGrace, m.refused, m.silent, m.links, m.unknown, m.subscribed, m.lastAnswer,
		m.changes, m.failures, m.flaws, m.findings)
}

// DescribeMetrics registers the command's metrics without values, for the reference.
func DescribeMetrics(r prometheus.Registerer) { newMetrics().register(r) }
