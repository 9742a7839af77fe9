package node

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/starttls/authority"
)

// TestGossipKeysWaitWithTLS: a node in clear text reads a file with TLS and gossip keys. Both wait for its next start: keys without the mode
// accept would make it drop the gossip of nodes that have none.
func TestGossipKeysWaitWithTLS(t *testing.T) {
	n := &Process{log: slog.New(slog.DiscardHandler)}
	var now, next config.Config
	now.Cluster.TLS.Mode, next.Cluster.TLS.Mode, next.Gossip.Keys = mtls.Off, mtls.Accept, "gossip.keys"
	errtest.Must(t, n.reloadSecurity(t.Context(), &now, &next))
	if next.Cluster.TLS.Mode != mtls.Off || next.Gossip.Keys != "" {
		t.Errorf("now in force: mode %s, gossip keys %q", next.Cluster.TLS.Mode, next.Gossip.Keys)
	}
	next.Gossip.Keys = "gossip.keys" // without a change of the mode they count at once
	errtest.Must(t, n.reloadSecurity(t.Context(), &now, &next))
	if next.Gossip.Keys == "" {
		t.Error("gossip keys without TLS do not count")
	}
}

// TestRolesCountWhileTheModeWaits: the file switches TLS off, which waits for the next start, and changes a role, which does not.
func TestRolesCountWhileTheModeWaits(t *testing.T) {
	dir := t.TempDir()
	ca, own, err := authority.New("cluster", time.Hour)
	errtest.Must(t, err)
	cert, err := ca.Issue(authority.Order{Usage: authority.Member, Valid: time.Hour, Names: []string{"node1.example"}})
	errtest.Must(t, err)
	for name, b := range map[string][]byte{"ca.pem": own.Certificate, "node.pem": cert.Certificate, "node.key": cert.Key} {
		errtest.Must(t, os.WriteFile(filepath.Join(dir, name), b, 0o600))
	}
	var now config.Config
	now.Cluster.Name = "isp"
	now.Cluster.TLS = config.ClusterTLS{Mode: mtls.Required, Certificate: filepath.Join(dir, "node.pem"), Key: filepath.Join(dir, "node.key"), CA: filepath.Join(dir, "ca.pem")}
	now.Access = []config.Access{{Role: mtls.Node, Names: []string{"node1.example"}}}
	n := &Process{log: slog.New(slog.DiscardHandler)}
	n.security.credentials, err = mtls.Load(now.ClusterCredentials())
	errtest.Must(t, err)
	next := now
	next.Cluster.TLS.Mode = mtls.Off
	next.Access = []config.Access{{Role: mtls.Reader, Names: []string{"node1.example"}}}
	errtest.Must(t, n.reloadSecurity(t.Context(), &now, &next))
	holder, err := n.security.credentials.Own()
	if err != nil || holder.Role != mtls.Reader || n.security.credentials.Mode() != mtls.Required {
		t.Errorf("%+v, %v, mode %s; want the new role and the former mode", holder, err, n.security.credentials.Mode())
	}
}
