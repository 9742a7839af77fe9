package starttls

import "github.com/prometheus/client_golang/prometheus"

// Names of the metrics.
const (
	MetricNotAfter   = "leasehold_tls_certificate_not_after_seconds"
	MetricCANotAfter = "leasehold_tls_requestor_ca_not_after_seconds"
	MetricReloads    = "leasehold_tls_reloads_total"
	MetricHandshakes = "leasehold_tls_handshakes_total"
	metricResult     = "result"
)

// Metrics counts TLS handshakes and reloads of certificate files on the server's side.
type Metrics struct {
	notAfter, caNotAfter prometheus.Gauge
	reloads, handshakes  *prometheus.CounterVec
}

// NewMetrics creates the metrics of TLS on the leasequery port and registers them. If registry is nil, the metrics are counted but not
// published.
func NewMetrics(registry prometheus.Registerer) *Metrics {
	gauge := func(name, help string) prometheus.Gauge {
		return prometheus.NewGauge(prometheus.GaugeOpts{Name: name, Help: help})
	}
	results := func(name, help string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{metricResult})
	}
	m := &Metrics{
		notAfter:   gauge(MetricNotAfter, "When the first certificate of the chain shown to requestors expires, in Unix seconds."),
		caNotAfter: gauge(MetricCANotAfter, "When the first of the authorities that verify requestors expires, in Unix seconds."),
		reloads:    results(MetricReloads, "Reloads of changed certificate files: ok, or failed (the previous files stay in use)."),
		handshakes: results(MetricHandshakes, "TLS handshakes with requestors (RFC 7653 9.1), by result."),
	}
	if registry != nil {
		registry.MustRegister(m.notAfter, m.caNotAfter, m.reloads, m.handshakes)
	}
	return m
}
