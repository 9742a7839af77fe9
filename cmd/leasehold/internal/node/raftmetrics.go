package node

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	gometrics "github.com/hashicorp/go-metrics/compat"
	"github.com/prometheus/client_golang/prometheus"
)

// raftMetric describes one metric of the Raft library. The node exports the metric under a name that follows Prometheus's conventions.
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
		{"compactLogs", "leasehold_raft_log_deletion_duration_seconds", "Time that deleting old entries after a snapshot takes."},
	}
}

func (m raftMetric) path() []string { return strings.Split("leasehold.raft."+m.key, ".") }

// RaftMetrics are the metrics of the Raft library that a node exports.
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

// raftSink passes some metrics of the Raft library to RaftMetrics, and drops the others.
type raftSink struct {
	*gometrics.BlackholeSink
	conventional *RaftMetrics
}

// IncrCounterWithLabels implements the library's MetricSink.
func (s raftSink) IncrCounterWithLabels(path []string, n float32, _ []gometrics.Label) {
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
func (s raftSink) AddSampleWithLabels(path []string, milliseconds float32, _ []gometrics.Label) {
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

// collectRaftMetrics makes the Raft library report its metrics to the given RaftMetrics. The only way to do this is to set a global variable of Raft's
// metrics library.
func collectRaftMetrics(conventional *RaftMetrics) error {
	c := gometrics.DefaultConfig("leasehold")
	c.EnableHostname, c.EnableRuntimeMetrics = false, false
	if _, err := gometrics.NewGlobal(c, raftSink{new(gometrics.BlackholeSink), conventional}); err != nil {
		return fmt.Errorf("collect raft's metrics: %w", err)
	}
	return nil
}
