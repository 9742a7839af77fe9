package node

import (
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/leasehold/leasehold/cluster"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/partial"
	"github.com/leasehold/leasehold/protocol/active"
	"github.com/leasehold/leasehold/protocol/bulk"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/starttls"
)

// nodeConfig converts the configuration for package cluster.
func nodeConfig(cfg config.Config, version string) cluster.Config {
	c := cluster.DefaultConfig()
	c.Name, c.DataDir, c.Version = cfg.Name, cfg.DataDir, version
	c.ClusterName, c.BootstrapExpect, c.NonVoter = cfg.Cluster.Name, cfg.Cluster.BootstrapExpect, cfg.Cluster.NonVoter
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLease = cfg.Raft.HeartbeatTimeout, cfg.Raft.ElectionTimeout, cfg.Raft.LeaderLease
	c.ProbeInterval, c.ProbeMisses = cfg.Raft.ProbeInterval, cfg.Raft.ProbeMisses
	c.SnapshotThreshold, c.SnapshotBytes, c.TrailingLogs = cfg.Raft.SnapshotThreshold, cfg.Raft.SnapshotBytes, cfg.Raft.TrailingLogs
	c.ReadHold, c.MaxStaleness, c.MaxIsolation = cfg.Read.Hold, cfg.Read.MaxStaleness, cfg.Read.MaxIsolation
	c.ClockMaxStep = cfg.Cluster.ClockMaxStep
	c.AwaitAgents = cfg.Cluster.AwaitAgents
	c.ServerDUID, c.CatchUp = cfg.ServerDUIDBytes(), cfg.Active.CatchUp
	return c
}

// BulkConfig converts the configuration for package bulk. credentials is nil where TLS is off.
func BulkConfig(cfg config.Config, credentials *starttls.Credentials) bulk.Config {
	perRequestor := cfg.Bulk.MaxConnectionsPerRequestor
	if perRequestor == 0 {
		perRequestor = cfg.Bulk.MaxConnections
	}
	waiting := cfg.Bulk.MaxWaiting
	if cfg.Bulk.MaxWait == 0 {
		waiting = 0
	}
	return bulk.Config{
		MaxConnections: cfg.Bulk.MaxConnections, MaxConnectionsPerRequestor: perRequestor, MaxWaiting: waiting, MaxWait: cfg.Bulk.MaxWait,
		MaxQueriesPerConnection: cfg.Bulk.MaxQueriesPerConnection, MaxQueriesPerRequestor: cfg.Bulk.MaxQueriesPerRequestor,
		IdleTimeout: cfg.Bulk.IdleTimeout, DataTimeout: cfg.Bulk.DataTimeout, MaxViewAge: cfg.Bulk.MaxViewAge,
		DrainTimeout: max(cfg.Drain.Timeout, 1), // 0 would be the default
		TLS:          bulkTLS(cfg.TLS, credentials),
		Active:       activeConfig(cfg.Active),
		Rate:         cfg.Bulk.Rate, Burst: cfg.Bulk.Burst,
	}
}

// activeConfig converts the configuration for package active.
func activeConfig(cfg config.Active) active.Config {
	return active.Config{
		Enabled: cfg.Enabled, Insecure: cfg.Insecure,
		MaxSubscriptions: cfg.MaxSubscriptions, MaxSubscriptionsPerRequestor: cfg.MaxSubscriptionsPerRequestor,
		IdleInterval: cfg.IdleInterval, DataTimeout: cfg.DataTimeout,
	}
}

func bulkTLS(cfg config.TLS, credentials *starttls.Credentials) bulk.TLS {
	t := bulk.TLS{Credentials: credentials, HandshakeTimeout: cfg.HandshakeTimeout, MaxStrangers: cfg.MaxStrangers}
	if t.MaxStrangers == 0 {
		t.MaxStrangers = -1 // 0 would be the default
	}
	switch cfg.Mode {
	case config.TLSOptional:
		t.Mode = starttls.Optional
	case config.TLSRequired:
		t.Mode = starttls.Required
	}
	return t
}

// EngineConfig converts the configuration for package leasequery. MaxStaleness is long enough that an election does not end a subscription.
// What requestors see is set by their policy, which can be replaced while the node runs.
func EngineConfig(cfg config.Config, m *leasequery.Metrics, log *slog.Logger) leasequery.Config {
	return leasequery.Config{
		MaxStaleness: partial.FreshLimit(cfg.Read.MaxStaleness, 2*(cfg.Raft.HeartbeatTimeout+cfg.Raft.ElectionTimeout)),
		ServerIDIPv4: cfg.Leasequery.ServerIDIPv4,
		Metrics:      m, Logger: log,
	}
}

// RegisterNodeMetrics registers the metrics of the node and its state machine.
func RegisterNodeMetrics(r prometheus.Registerer, n *cluster.Node, m *fsm.FSM) {
	gauge := func(name, help string, f func() float64) {
		r.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, f))
	}
	gauge("leasehold_applied_index", "Raft index of the newest applied entry.", func() float64 { return float64(m.Applied()) })
	gauge("leasehold_bindings", "Bindings in force.", func() float64 {
		v := m.View()
		defer v.Release()
		return float64(v.Len())
	})
	gauge("leasehold_links_moving", "1 while bindings are moved after a change of links, a part at a time.", func() float64 {
		v := m.View()
		defer v.Release()
		if v.Links().Moving() {
			return 1
		}
		return 0
	})
	gauge("leasehold_leader", "1 if this node leads and takes proposals.", func() float64 {
		if n.IsLeader() {
			return 1
		}
		return 0
	})
	gauge("leasehold_ready", "1 if relays should be sent to this node.", func() float64 {
		if len(n.Reasons()) == 0 {
			return 1
		}
		return 0
	})
	gauge("leasehold_fresh_seconds", "Age of the newest proof that this node had everything committed; -1 before the first.", func() float64 {
		d, ok := n.Fresh()
		if !ok {
			return -1
		}
		return d.Seconds()
	})
	gauge("leasehold_other_clusters", "Other clusters whose nodes are in this one's gossip; there should be none.", func() float64 {
		return float64(len(n.OtherClusters()))
	})
	gauge("leasehold_format_level", "Format level that is active in the log.", func() float64 { return float64(m.Level()) })
	gauge("leasehold_max_format_level", "Highest format level that this version reads.", func() float64 { return float64(m.MaxLevel()) })
	gauge("leasehold_checkpoint_index", "Raft index of the newest checkpoint, at which the nodes compare what they have applied; 0 before the first.", func() float64 {
		c, _ := m.Checkpoint()
		return float64(c.Index)
	})
	for kind := binding.ClientKind; kind <= binding.EndedKind; kind++ {
		r.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "leasehold_conflicts_total", ConstLabels: prometheus.Labels{"kind": kind.String()},
			Help: "Leases that had no effect because another source disagreed and won (RFC 5007 4.3.4), since the node started.",
		}, func() float64 { return float64(m.ConflictTotals()[kind]) }))
	}
	r.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "leasehold_raft_early_elections_total", Help: "Times that this node has stood for election because the probes of a majority had lost the leader.",
	}, func() float64 { return float64(n.EarlyElections()) }))
	gauge("leasehold_clock_seconds", "Cluster time, seconds since 1970.", func() float64 { return float64(n.Now()) / 1000 })
	gauge("leasehold_wall_clock_offset_seconds", "This node's wall clock minus cluster time.", func() float64 { return n.WallOffset().Seconds() })
}
