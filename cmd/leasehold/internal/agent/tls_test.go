package agent_test

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/agent"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/starttls/authority"
)

// TestAgentShowsItsCertificate: an agent whose file has tls feeds a node that requires it, as the feeder that its certificate names.
func TestAgentShowsItsCertificate(t *testing.T) {
	dir := t.TempDir()
	write := func(name string, b []byte) {
		t.Helper()
		errtest.Must(t, os.WriteFile(filepath.Join(dir, name), b, 0o600))
	}
	ca, own, err := authority.New("isp", time.Hour)
	errtest.Must(t, err)
	write("ca.pem", own.Certificate)
	for _, i := range []mtls.Identity{{Cluster: "isp", Role: mtls.Node, Name: "node1"}, {Cluster: "isp", Role: mtls.Feeder, Name: "lan", Sources: []string{"lan"}}} {
		pair, err := ca.Issue(authority.Order{Usage: authority.Member, Names: []string{i.URI()}, Valid: time.Hour})
		errtest.Must(t, err)
		write(i.Name+".pem", pair.Certificate)
		write(i.Name+".key", pair.Key)
	}
	node, err := mtls.Load(config.Identity{Certificate: filepath.Join(dir, "node1.pem"), Key: filepath.Join(dir, "node1.key"), CA: filepath.Join(dir, "ca.pem")}.Credentials())
	errtest.Must(t, err)
	s := &clitest.IngestServer{Fed: make(chan string, 1)}
	address := s.Start(t, grpc.Creds(node.Transport()))

	write("leases", []byte("duid 00:01:00:01:2c:00:00:00:02:00:00:00:00:01\n"))
	file := "cluster: [\"" + address + "\"]\nhttp: {listen: \"\"}\ntls: {certificate: lan.pem, key: lan.key, ca: ca.pem}\n" +
		"sources: [{name: lan, dnsmasq: {leases: leases, links: [{name: lan, prefixes: [\"2001:db8::/64\"]}]}}]\n"
	cfg, _, err := config.ParseFeeder(filepath.Join(dir, "feed.yaml"), []byte(file), nil)
	errtest.Must(t, err)
	f, err := agent.AssembleFeeder(cfg, nil, slog.New(slog.DiscardHandler))
	errtest.Must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- f.Run(ctx, nil) }()
	if who := <-s.Fed; who != "feeder lan" {
		t.Errorf("the node was fed by %q", who)
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	cfg.TLS.Key = filepath.Join(dir, "node1.key")
	if _, err := agent.AssembleFeeder(cfg, nil, slog.New(slog.DiscardHandler)); err == nil {
		t.Error("the key of another certificate is taken")
	}
	cfg.TLS.Key, cfg.Instance = filepath.Join(dir, "nothing.key"), "kea1"
	if _, err := agent.AssembleFeeder(cfg, nil, slog.New(slog.DiscardHandler)); err == nil || !strings.Contains(err.Error(), "copy the folder cluster/kea1/etc/leasehold/feed-tls ") {
		t.Errorf("without its key an agent says %v, and not which folder to copy", err)
	}
}
