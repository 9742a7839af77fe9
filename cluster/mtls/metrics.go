package mtls

import (
	"net"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

// The names of the Prometheus metrics that NewMetrics registers.
const (
	MetricNotAfter = "leasehold_cluster_tls_not_after_seconds"
	MetricClear    = "leasehold_cluster_clear_connections_total"
	MetricRefused  = "leasehold_cluster_refused_connections_total"
)

// maxPeers is the number of peers that get a separate time series. Further peers share the label otherPeers.
const (
	maxPeers   = 100
	otherPeers = "other"
)

// Metrics holds the Prometheus metrics of the cluster's ports: certificate expiry, clear-text connections and refused
// connections.
type Metrics struct {
	notAfter prometheus.Gauge
	clear    *prometheus.CounterVec
	refused  *prometheus.CounterVec

	mu    sync.Mutex
	peers map[string]struct{}
}

// NewMetrics creates the metrics and registers them with r. If r is nil, they are not exported.
func NewMetrics(r prometheus.Registerer) *Metrics {
	m := &Metrics{
		peers: map[string]struct{}{},
		notAfter: prometheus.NewGauge(prometheus.GaugeOpts{Name: MetricNotAfter,
			Help: "Earliest expiry of this node's certificates and authorities for the cluster's own ports, in Unix seconds."}),
		clear: prometheus.NewCounterVec(prometheus.CounterOpts{Name: MetricClear,
			Help: "Connections in clear text to the cluster's own ports, by port and peer; an open one is counted again every 10 s. While this number grows, do not set cluster.tls.mode to required."},
			[]string{"port", "peer"}),
		refused: prometheus.NewCounterVec(prometheus.CounterOpts{Name: MetricRefused,
			Help: "Connections to the cluster's own ports that were refused: no certificate, a wrong one, or a role that may not connect there."}, []string{"port"}),
	}
	if r != nil {
		r.MustRegister(m.notAfter, m.clear, m.refused)
	}
	return m
}

func (m *Metrics) show(c *Credentials) { m.notAfter.Set(float64(c.NotAfter().Unix())) }

// CountClear increments the metric MetricClear for a peer that uses clear text. The mode Required would refuse such a peer.
func (c *Credentials) CountClear(port Port, peer net.Addr) {
	host, m := hostOf(peer), c.metrics
	m.mu.Lock()
	if _, known := m.peers[host]; !known && len(m.peers) >= maxPeers {
		host = otherPeers
	} else {
		m.peers[host] = struct{}{}
	}
	m.mu.Unlock()
	m.clear.WithLabelValues(string(port), host).Inc()
}
