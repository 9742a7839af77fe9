package node

import (
	"context"
	"crypto/x509"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/leasehold/leasehold/cluster/access"
	"github.com/leasehold/leasehold/cluster/audit"
	"github.com/leasehold/leasehold/cluster/membership"
	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/node/revoke"
	"github.com/leasehold/leasehold/fsm"
	"github.com/leasehold/leasehold/internal/chore"
	"github.com/leasehold/leasehold/internal/revocation"
	adminv1 "github.com/leasehold/leasehold/proto/admin/v1"
)

// security controls who may connect to the cluster's own ports, and what they may do there.
type security struct {
	credentials *mtls.Credentials // nil if TLS is off on the cluster's own ports
	guard       *access.Guard
	audit       *audit.Log
	revoked     *revocation.Store
	revocations *revoke.Service
}

// setUpSecurity loads the certificates of the cluster's own ports and opens the audit log.
func (n *Process) setUpSecurity(registry prometheus.Registerer) error {
	s := &n.security
	var err error
	if s.revoked, err = revocation.Open(n.cfg.DataDir, n.endRevoked); err != nil {
		return err
	}
	if n.tls != nil {
		n.tls.RefuseRevoked(func(c *x509.Certificate) error { return s.revoked.Check(c, revocation.Relay) })
	}
	if n.cfg.Cluster.TLS.Mode.TakesTLS() {
		c := n.cfg.ClusterCredentials()
		c.Logger, c.Metrics = n.log.With("part", "cluster tls"), mtls.NewMetrics(registry)
		c.Refused = func(port mtls.Port, peer net.Addr, why error) { s.guard.RefusedConnection(port, peer, why) }
		if n.tls != nil {
			c.RelayAuthorities = n.tls.RequestorAuthorities
		}
		c.Revoked = func(c *x509.Certificate, role mtls.Role) error { return s.revoked.Check(c, string(role)) }
		if s.credentials, err = mtls.Load(c); err != nil {
			return err
		}
		if n.tls != nil {
			n.tls.CheckChangedAuthorities(s.credentials.CheckRelayAuthorities)
		}
	}
	if s.audit, err = audit.Open(n.cfg.Audit.File, n.log); err != nil {
		return err
	}
	s.guard = access.New(access.Config{Credentials: s.credentials, Audit: s.audit, Node: n.cfg.Name, Logger: n.log.With("part", "access")})
	return nil
}

// endRevoked ends the connections of revoked certificates, at every port.
func (n *Process) endRevoked() {
	if n.security.credentials != nil {
		n.security.credentials.EndRevoked()
	}
	if n.tls != nil {
		n.tls.EndRevoked()
	}
}

// serveRevocations lets operators revoke certificates, and puts the cluster's list in force on this node.
func (n *Process) serveRevocations() {
	s := &n.security
	s.revocations = revoke.NewService(n.node, s.revoked, s.credentials, n.pool, n.log.With("part", "revocations"))
	s.guard.UseRevocations(s.revocations)
	n.node.EnforceDocument(fsm.DocumentRevocations, s.revocations.Enforce)
	adminv1.RegisterRevocationsServer(n.rpc, s.revocations)
}

// guardHTTP wraps an HTTP handler with the access checks.
func (n *Process) guardHTTP(next http.Handler) http.Handler {
	return n.security.guard.HTTP(next, mtls.FromRequest)
}

// gossipEncryption returns the encryption settings of gossip. cluster.tls.mode decides whether gossip is sent encrypted, and whether clear
// text is accepted. So gossip changes to encryption in the same steps as the cluster changes to TLS.
func gossipEncryption(cfg *config.Config) (membership.Encryption, error) {
	if cfg.Gossip.Keys == "" {
		return membership.Encryption{}, nil
	}
	keys, err := membership.ReadKeys(cfg.Gossip.Keys)
	if err != nil {
		return membership.Encryption{}, err
	}
	mode := cfg.Cluster.TLS.Mode
	return membership.Encryption{Keys: keys, Seal: mode != mtls.Accept, TakeClear: mode == mtls.Accept || mode == mtls.Prefer}, nil
}

// countClearGossip counts a node whose gossip is in clear text while the cluster changes to TLS.
func (n *Process) countClearGossip(peer net.Addr) {
	if n.security.credentials != nil {
		n.security.credentials.CountClear(mtls.Gossip, peer)
	}
}

// gossipKeysInterval is how often the file of gossip keys is read.
const gossipKeysInterval = 10 * time.Second

// watchGossipKeys applies changes of the gossip keys until ctx ends.
func (n *Process) watchGossipKeys(ctx context.Context) {
	if n.gossip == nil {
		return
	}
	tick := time.NewTicker(gossipKeysInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			if err := n.setEncryption(n.currentCfg.Load()); chore.Note(n.log, "load the gossip keys", err) {
				n.log.Error("cannot use the changed gossip keys; using the previous ones", "error", err)
			}
		case <-ctx.Done():
			return
		}
	}
}

func (n *Process) setEncryption(cfg *config.Config) error {
	if n.gossip == nil {
		return nil
	}
	e, err := gossipEncryption(cfg)
	if err != nil {
		return err
	}
	return n.gossip.SetEncryption(e)
}
