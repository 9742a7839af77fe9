package systemtest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/requestor"
	"github.com/leasehold/leasehold/protocol/starttls/authority"
)

// TestExpiredCertificates lets the certificates of all nodes expire at one moment, and restarts one of them. The others go on answering
// relays, the log and `leasehold status` say what to do, and doing it brings the node back.
func TestExpiredCertificates(t *testing.T) {
	t.Parallel()
	ca, own, err := authority.New("cluster", time.Hour)
	errtest.Must(t, err)
	dir := t.TempDir()
	write := func(name string, b []byte) string {
		path := filepath.Join(dir, name)
		errtest.Must(t, os.WriteFile(path+".new", b, 0o600))
		errtest.Must(t, os.Rename(path+".new", path))
		return path
	}
	issue := func(role mtls.Role, name string, valid time.Duration) (certificate, key string) {
		uri := mtls.Identity{Cluster: "laptop", Role: role, Name: name}.URI()
		pair, err := ca.Issue(authority.Order{Usage: authority.Member, Names: []string{uri}, Valid: valid})
		errtest.Must(t, err)
		return write(name+".pem", pair.Certificate), write(name+".key", pair.Key)
	}
	const lasting = 25 * time.Second
	end := time.Now().Add(lasting)
	certificate, key := issue(mtls.Node, "node", lasting)
	authorities := write("ca.pem", own.Certificate)
	c := startConfigured(t, localcluster.Config{Binary: clitest.Binary(t), Dir: filepath.Join(dir, "cluster"), Nodes: 3,
		Set: []string{fmt.Sprintf("cluster.tls={mode: required, certificate: %q, key: %q, ca: %q}", certificate, key, authorities)}})
	ctx := clitest.Deadline(t, 2*time.Minute)
	clitest.Until(t, ctx, "the certificates have expired", func() bool { return time.Now().After(end.Add(time.Second)) })
	errtest.Must(t, c.Nodes[0].Stop(time.Minute))
	errtest.Must(t, c.Nodes[0].Start())

	answers := func(n *localcluster.Node) error {
		q := requestor.Query{Type: dhcpv6.QueryByRelayID, RelayID: cli.NewDUID()}
		return requestor.QueryAny(clitest.Deadline(t, time.Minute), []string{n.LeasequeryTCP}, requestor.Config{ClientID: cli.NewDUID()}, q, nil)
	}
	for _, n := range c.Nodes[1:] {
		if err := answers(n); err != nil {
			t.Errorf("%s does not answer a relay after its certificate has expired: %v", n.Name, err)
		}
	}
	operator, operatorKey := issue(mtls.Operator, "alice", time.Hour)
	ask := func(n *localcluster.Node) (int, string) {
		status, out, errs := clitest.Run(t, "status", "--timeout", "30s", "--cluster", n.GRPC, "--cluster-cert", operator, "--cluster-key", operatorKey, "--cluster-ca", authorities)
		return status, out + errs
	}
	if _, told := ask(c.Nodes[1]); !strings.Contains(told, "expired") || !strings.Contains(told, "leasehold tls node") {
		t.Errorf("status does not say what to do: %s", told)
	}
	clitest.Until(t, ctx, "the node's log says what to do", func() bool {
		log, err := c.Nodes[0].Log()
		errtest.Must(t, err)
		return strings.Contains(log, "has expired") && strings.Contains(log, "leasehold tls")
	})

	issue(mtls.Node, "node", time.Hour)
	errtest.Must(t, c.AwaitReady(ctx))
	clitest.Until(t, ctx, "all nodes show new certificates", func() bool {
		status, told := ask(c.Nodes[0])
		return status == 0 && strings.Count(told, "required") == 3
	})
	if err := answers(c.Nodes[0]); err != nil {
		t.Errorf("the node that was restarted does not answer a relay: %v", err)
	}
}
