package kea_test

import (
	"maps"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestMetricsShowWhatServersHaveDone: each number under its own name, each source's apart.
func TestMetricsShowWhatServersHaveDone(t *testing.T) {
	registry := prometheus.NewPedanticRegistry()
	m := kea.NewMetrics(registry)
	want := map[string]float64{}
	for i, source := range []string{"kea-a", "kea-b"} {
		s, err := kea.NewServer(kea.ServerConfig{Leases: "leases.csv"})
		errtest.Must(t, err)
		n := uint64(100 * i)
		r := keatest.Reporter(s)
		for j, counter := range []*atomic.Uint64{&r.Requests, &r.Unread, &r.Turned, &r.Pushed, &r.Degraded, &r.Late, &r.LeftOut, &r.Asked, &r.Gaps} {
			counter.Store(n + uint64(j+1))
		}
		m.Follow(source, s)
		for j, name := range []string{kea.MetricPushRequests, kea.MetricPushUnread, kea.MetricPushTurned, kea.MetricPushedLeases, kea.MetricDegradedLeases, kea.MetricPushLate,
			kea.MetricLeftOut, kea.MetricAskedLeases, kea.MetricPossibleGaps} {
			want[name+" "+source] = float64(n) + float64(j+1)
		}
	}
	families, err := registry.Gather()
	errtest.Must(t, err)
	got := map[string]float64{}
	for _, f := range families {
		for _, one := range f.GetMetric() {
			got[f.GetName()+" "+one.GetLabel()[0].GetValue()] = one.GetCounter().GetValue()
		}
	}
	if !maps.Equal(want, got) {
		t.Errorf("(-want +got):\n%s", cmp.Diff(want, got))
	}
}
