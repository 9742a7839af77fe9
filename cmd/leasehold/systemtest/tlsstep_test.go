package systemtest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/starttls/authority"
)

// clusterTLS is the configuration of a cluster on this machine whose nodes all show one certificate.
func clusterTLS(t *testing.T, mode mtls.Mode) string {
	t.Helper()
	ca, own, err := authority.New("cluster", time.Hour)
	errtest.Must(t, err)
	node, err := ca.Issue(authority.Order{Usage: authority.Member, Valid: time.Hour, Names: []string{mtls.Identity{Cluster: "laptop", Role: mtls.Node, Name: "node"}.URI()}})
	errtest.Must(t, err)
	dir := t.TempDir()
	for name, b := range map[string][]byte{"ca.pem": own.Certificate, "node.pem": node.Certificate, "node.key": node.Key} {
		errtest.Must(t, os.WriteFile(filepath.Join(dir, name), b, 0o600))
	}
	return fmt.Sprintf("cluster.tls={mode: %s, certificate: %q, key: %q, ca: %q}", mode, filepath.Join(dir, "node.pem"), filepath.Join(dir, "node.key"), filepath.Join(dir, "ca.pem"))
}

// awaitStep waits until a node's log, from an octet on, says all that is wanted of a new TLS mode. The node asks all members about it, and
// refuses it if one does not answer within 2 s, as on a busy machine: then it is told to reload again. Another refusal ends the test, unless
// it is wanted.
func awaitStep(t *testing.T, ctx context.Context, node string, from int, log func() string, reload func(), want ...string) {
	t.Helper()
	const refused = "the configuration has an error; using the previous one"
	clitest.Until(t, ctx, fmt.Sprintf("%s says %q", node, want), func() bool {
		all := log()
		said := all[from:]
		if strings.Contains(said, "does not answer with TLS") {
			from = len(all)
			reload()
			return false
		}
		if strings.Contains(said, refused) && !slices.Contains(want, refused) {
			t.Fatalf("%s refuses: %s", node, said)
		}
		return !slices.ContainsFunc(want, func(w string) bool { return !strings.Contains(said, w) })
	})
}

// TestStepForWhichANodeIsNotReady: an operator takes one node to TLS alone while the others still connect in clear text. The node refuses,
// names them, and goes on as before. After the step between it does as told.
func TestStepForWhichANodeIsNotReady(t *testing.T) {
	t.Parallel()
	c := startConfigured(t, localcluster.Config{Binary: clitest.Binary(t), Dir: t.TempDir(), Nodes: 3, Set: []string{clusterTLS(t, mtls.Accept)}})
	ctx := clitest.Deadline(t, 10*time.Minute)
	change := func(n *localcluster.Node, mode mtls.Mode, want ...string) {
		t.Helper()
		before, err := n.Log()
		errtest.Must(t, err)
		errtest.Must(t, n.Configure("cluster.tls.mode="+string(mode)))
		reload := func() { errtest.Must(t, n.Signal(syscall.SIGHUP)) }
		reload()
		awaitStep(t, ctx, n.Name, len(before), func() string {
			log, err := n.Log()
			errtest.Must(t, err)
			return log
		}, reload, want...)
	}
	change(c.Nodes[0], mtls.Required, "the configuration has an error; using the previous one", "node2: it still connects in clear text", "node3: it still connects in clear text")
	errtest.Must(t, c.AwaitReady(ctx))
	for _, mode := range []mtls.Mode{mtls.Prefer, mtls.Required} {
		for _, n := range c.Nodes {
			change(n, mode, "reloaded the configuration", "cluster.tls.mode")
		}
		errtest.Must(t, c.AwaitReady(ctx))
	}
}
