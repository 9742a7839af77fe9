package rpc

import (
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/codes"
)

// Names of the Prometheus metrics that this package exports.
const (
	MetricCalls   = "leasehold_grpc_calls_total"
	MetricRunning = "leasehold_grpc_calls_running"
)

// Metrics holds the Prometheus metrics that count a server's gRPC calls.
type Metrics struct {
	calls   *prometheus.CounterVec
	running prometheus.Gauge
}

// NewMetrics creates the metrics of gRPC calls and registers them with r. If r is nil, they are not registered.
func NewMetrics(r prometheus.Registerer) *Metrics {
	m := &Metrics{
		calls: prometheus.NewCounterVec(prometheus.CounterOpts{Name: MetricCalls,
			Help: "gRPC calls that ended, by method and status code."}, []string{"method", "code"}),
		running: prometheus.NewGauge(prometheus.GaugeOpts{Name: MetricRunning, Help: "gRPC calls that are running."}),
	}
	if r != nil {
		r.MustRegister(m.calls, m.running)
	}
	return m
}

// begin counts a gRPC call as running until the returned function is called.
func (m *Metrics) begin() (end func()) {
	m.running.Inc()
	return m.running.Dec
}

// ended counts a gRPC call that ended. Only methods that are served come here, so that there is a bounded number of series.
func (m *Metrics) ended(method string, code codes.Code) {
	m.calls.WithLabelValues(method, code.String()).Inc()
}
