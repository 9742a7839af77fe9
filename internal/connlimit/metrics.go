package connlimit

import (
	"net/netip"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

// maxPeers is how many peers have a series of their own; further ones share one.
const maxPeers = 100

// Metrics counts the connections that the Limiters of a process have closed.
type Metrics struct {
	closed *prometheus.CounterVec

	mu    sync.Mutex
	peers map[netip.Addr]bool
}

// NewMetrics registers the metrics.
func NewMetrics(r prometheus.Registerer) *Metrics {
	m := &Metrics{peers: map[netip.Addr]bool{}, closed: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "leasehold_connections_evicted_total", Help: "Connections that were closed because a port had too many, by port and peer.",
	}, []string{"port", "peer"})}
	r.MustRegister(m.closed)
	return m
}

func (m *Metrics) count(port string, peer netip.Addr) {
	m.mu.Lock()
	defer m.mu.Unlock()
	label := "other"
	if m.peers[peer] || len(m.peers) < maxPeers {
		m.peers[peer], label = true, peer.String()
	}
	m.closed.WithLabelValues(port, label).Inc()
}
