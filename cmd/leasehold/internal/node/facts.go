package node

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/leasehold/leasehold/cluster/membership"
	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/daemon"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/node/monitor"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/certificate"
	"github.com/leasehold/leasehold/internal/chore"
	"github.com/leasehold/leasehold/internal/wording"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// assembleMonitor builds the monitor, which gathers the findings.
func (n *Process) assembleMonitor(policy adminv1.PolicyServer, registry prometheus.Registerer) {
	n.monitor = monitor.New(monitor.Deps{
		Node: n.node, Admin: n.administration, Policy: policy, Relays: n.relays.Report, Dialer: n.pool, Config: n.currentCfg.Load, Own: n.ownFacts, Log: n.log.With("part", "findings"),
		Archives: n.events.Archives.Merge, NoteSources: n.relays.NoteSources, SharedAddresses: n.countSharedAddresses,
		Peers: func() []membership.Peer {
			if n.gossip == nil {
				return nil
			}
			return n.gossip.Peers()
		},
	})
	adminv1.RegisterMonitorServer(n.rpc, n.monitor)
	registry.MustRegister(n.monitor)
}

// ownFacts returns the facts about this process that the monitor needs.
func (n *Process) ownFacts() *adminv1.NodeFacts {
	cfg := n.currentCfg.Load()
	f := &adminv1.NodeFacts{
		Writes: n.raftMetrics.writes.Load(), SlowWrites: n.raftMetrics.slowWrites.Load(), LeaderLosses: n.raftMetrics.losses.Load() + n.node.LostLeaders(),
		Conflicts: n.machine.ConflictTotals()[binding.ClientKind], Limits: describeLimits(&n.cfg, cfg),
	}
	f.Changes, f.Archives = n.machine.Changed(), n.events.Archives.Merge()
	f.Answers, f.Failures = n.queries.Totals()
	f.NewTerms, f.Failing = new(n.node.Term()), n.chores.Failing()
	f.SnapshotError = f.Failing[chore.Snapshot]
	delete(f.Failing, chore.Snapshot)
	f.Unresolved = map[string]string{}
	for _, m := range n.node.Members() {
		if err := cmp.Or(n.names.Failure(m.RaftAddress), n.names.Failure(m.GRPCAddress)); err != nil && m.ID != n.node.ID() {
			f.Unresolved[m.Name] = err.Error()
		}
	}
	if why := n.reloadError.Load(); why != nil {
		f.ReloadError = *why
	}
	if fitted := n.budget.lowerLimits(BulkConfig(*cfg, n.tls), daemon.OpenFiles(), slog.New(slog.DiscardHandler)); fitted.MaxConnections < cfg.Bulk.MaxConnections {
		f.LoweredLimits = fmt.Sprintf("bulk.max_connections is %d instead of %d", fitted.MaxConnections, cfg.Bulk.MaxConnections)
	} else if n := fitted.Active.MaxSubscriptions; n < cfg.Active.MaxSubscriptions {
		f.LoweredLimits = fmt.Sprintf("active.max_subscriptions is %d instead of %d", n, cfg.Active.MaxSubscriptions)
	}
	add := func(key string, own *x509.Certificate, end time.Time) {
		f.Certificates = append(f.Certificates, &adminv1.CertificateEnd{Key: key, NotAfter: end.Unix(), Lifetime: uint32(certificate.Lifetime(own) / time.Second)})
	}
	if c := n.security.credentials; c != nil {
		add("cluster.tls.certificate", c.Certificate(), c.NotAfter())
		f.Revoked = n.security.revoked.Check(c.Certificate(), string(mtls.Node)) != nil
	}
	if n.tls != nil {
		chain := n.tls.Chain()
		add("tls.certificate", chain[0], certificate.FirstEnd(chain))
	}
	return f
}

// describeLimits returns a text with the settings that a relay notices when it moves to this node. started is the configuration at the start,
// and is used for settings that a reload cannot change. now is the current configuration.
func describeLimits(started, now *config.Config) string {
	text := fmt.Sprintf("bulk.max_connections %d, udp.enabled %t, tls.mode %s, active.enabled %t, active.sensitive_options %v",
		now.Bulk.MaxConnections, started.UDP.Enabled, started.TLS.Mode, started.Active.Enabled, now.Active.Sensitive)
	if started.Leasequery.ListenIPv4.IsValid() {
		text += ", " + wording.ListensIPv4
	}
	return text
}

func (n *Process) countSharedAddresses() (count uint64) {
	for _, c := range n.machine.Conflicts().Rows {
		if c.Kind == binding.ClientKind {
			count++
		}
	}
	return count
}
