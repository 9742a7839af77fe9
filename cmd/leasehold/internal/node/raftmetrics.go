package node

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	gometrics "github.com/hashicorp/go-metrics/compat"
	gometricsprometheus "github.com/hashicorp/go-metrics/compat/prometheus"
	"github.com/prometheus/client_golang/prometheus"
)

// raftMetric describes a metric of the Raft library that is also exported under a second name, which follows Prometheus's conventions.
type raftMetric struct {
	key, name, help string // key is the name in the library, without the prefix "raft."
}

func raftCounters() []raftMetric {
	return []raftMetric{
		{"apply", "leasehold_raft_proposals_total", "Entries that this node has proposed as leader."},
		{"state.candidate", "leasehold_raft_candidacies_total", "Times that this node has stood for election."},
		{"state.leader", "leasehold_raft_leaderships_total", "Times that this node has become the leader."},
		{"transition.heartbeat_timeout", "leasehold_raft_heartbeat_timeouts_total", "Times that this node heard no leader for raft.heartbeat_timeout."},
		{"transition.leader_lease_timeout", "leasehold_raft_leader_lease_timeouts_total", "Times that this node stepped down because it heard no majority."},
	}
}

func raftTimes() []raftMetric {
	return []raftMetric{
		{"commitTime", "leasehold_raft_commit_duration_seconds", "Time on the leader from appending an entry until a majority has it."},
		{"leader.dispatchLog", "leasehold_raft_leader_write_duration_seconds", "Time that the leader takes to write entries to its disk."},
		{"rpc.appendEntries.storeLogs", "leasehold_raft_follower_write_duration_seconds", "Time that a follower takes to write entries to its disk."},
		{"fsm.applyBatch", "leasehold_raft_apply_duration_seconds", "Time that applying a batch of committed entries takes."},
		{"leader.lastContact", "leasehold_raft_follower_silence_seconds", "Time since the leader last heard a follower, at each check of its lease."},
		{"snapshot.takeSnapshot", "leasehold_raft_snapshot_duration_seconds", "Time that taking a snapshot takes."},
	}
}

func (m raftMetric) path() []string { return strings.Split("leasehold.raft."+m.key, ".") }

// RaftMetrics are the metrics of Raft that have conventional names.
type RaftMetrics struct {
	counters []metricWithPath[prometheus.Counter]
	times    []metricWithPath[prometheus.Histogram]

	writes, slowWrites, losses atomic.Uint64 // log writes, slow log writes and leader losses since the start, for adminv1.NodeFacts
}

type metricWithPath[M any] struct {
	path   []string
	metric M
}

// NewRaftMetrics creates the metrics and registers them with r.
func NewRaftMetrics(r prometheus.Registerer) *RaftMetrics {
	var all RaftMetrics
	for _, m := range raftCounters() {
		c := prometheus.NewCounter(prometheus.CounterOpts{Name: m.name, Help: m.help})
		r.MustRegister(c)
		all.counters = append(all.counters, metricWithPath[prometheus.Counter]{m.path(), c})
	}
	for _, m := range raftTimes() {
		h := prometheus.NewHistogram(prometheus.HistogramOpts{Name: m.name, Help: m.help, Buckets: prometheus.ExponentialBuckets(0.00025, 2, 19)})
		r.MustRegister(h)
		all.times = append(all.times, metricWithPath[prometheus.Histogram]{m.path(), h})
	}
	return &all
}

// slowWriteMS is the duration in milliseconds above which a write to the log is slow.
const slowWriteMS = 100

// raftSink passes all metrics to the library's own Prometheus sink, because earlier releases exported its metric names and these must stay. It
// also passes some metrics to RaftMetrics.
type raftSink struct {
	*gometricsprometheus.PrometheusSink
	conventional *RaftMetrics
}

// IncrCounterWithLabels implements the library's MetricSink.
func (s raftSink) IncrCounterWithLabels(path []string, n float32, labels []gometrics.Label) {
	s.PrometheusSink.IncrCounterWithLabels(path, n, labels)
	for _, c := range s.conventional.counters {
		if slices.Equal(c.path, path) {
			c.metric.Add(float64(n))
			if path[2] == "transition" {
				s.conventional.losses.Add(1)
			}
		}
	}
}

// AddSampleWithLabels implements the library's MetricSink.
func (s raftSink) AddSampleWithLabels(path []string, milliseconds float32, labels []gometrics.Label) {
	s.PrometheusSink.AddSampleWithLabels(path, milliseconds, labels)
	for _, h := range s.conventional.times {
		if slices.Equal(h.path, path) {
			h.metric.Observe(float64(milliseconds) / 1000)
			if last := path[len(path)-1]; last == "dispatchLog" || last == "storeLogs" {
				s.conventional.writes.Add(1)
				if milliseconds > slowWriteMS {
					s.conventional.slowWrites.Add(1)
				}
			}
		}
	}
}

// collectRaftMetrics sends the metrics of Raft and gossip to the registry. For that it must set a global variable of their metrics library.
func collectRaftMetrics(registry *prometheus.Registry, conventional *RaftMetrics) error {
	o := gometricsprometheus.PrometheusOpts{Registerer: registry}
	for _, m := range raftCounters() {
		o.CounterDefinitions = append(o.CounterDefinitions, gometricsprometheus.CounterDefinition{Name: m.path(), Help: "Deprecated: use " + m.name + "."})
	}
	for _, m := range raftTimes() {
		o.SummaryDefinitions = append(o.SummaryDefinitions, gometricsprometheus.SummaryDefinition{Name: m.path(), Help: "Deprecated: use " + m.name + ". In milliseconds."})
	}
	sink, err := gometricsprometheus.NewPrometheusSinkFrom(o)
	if err != nil {
		return fmt.Errorf("collect raft's metrics: %w", err)
	}
	c := gometrics.DefaultConfig("leasehold")
	c.EnableHostname, c.EnableRuntimeMetrics = false, false
	c.BlockedPrefixes = []string{"leasehold.raft.boltdb"} // these cost several samples for each entry, and their names could never be removed again
	if _, err := gometrics.NewGlobal(c, raftSink{sink, conventional}); err != nil {
		return fmt.Errorf("collect raft's metrics: %w", err)
	}
	return nil
}
