package monitor

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

func poolDescs() [3]*prometheus.Desc {
	labels := []string{"link", "name", "kind"}
	return [...]*prometheus.Desc{
		prometheus.NewDesc("leasehold_pool_used_ratio", "Use of a link's pools of one kind (ipv4-addresses, ipv6-addresses, prefixes), from 0 to 1; only the 100 fullest.", labels, nil),
		prometheus.NewDesc("leasehold_pool_leases", "Leases in a link's pools of one kind; only the 100 fullest.", labels, nil),
		prometheus.NewDesc("leasehold_pool_size", "Leases that fit into a link's pools of one kind; 0 for prefixes while none is delegated; only the 100 fullest.", labels, nil),
	}
}

func collectPools(out chan<- prometheus.Metric, pools []*adminv1.PoolCount) {
	descs := poolDescs()
	for _, p := range pools {
		for i, value := range [...]float64{p.GetUsed(), float64(p.GetLeases()), p.GetSize()} {
			out <- prometheus.MustNewConstMetric(descs[i], prometheus.GaugeValue, value, p.GetPrefix(), strings.ToValidUTF8(p.GetName(), "\ufffd"), p.GetKind())
		}
	}
}
