package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/cli"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/setup/certfolder"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// nodeTLS makes a node of a server: the certificates are those of a folder.
func nodeTLS(t *testing.T, dir string, mode mtls.Mode) grpc.ServerOption {
	t.Helper()
	c, err := mtls.Load(mtls.Config{Certificate: filepath.Join(dir, "node1.pem"), Key: filepath.Join(dir, "node1.key"),
		CA: filepath.Join(dir, "cluster-ca.pem"), Cluster: "isp", Mode: mode})
	errtest.Must(t, err)
	return grpc.Creds(c.Transport())
}

// identityFlags are those to show nodes a certificate.
func identityFlags(cert, ca string) []string {
	return []string{"--cluster-cert", cert + certfolder.CertEnding, "--cluster-key", cert + certfolder.KeyEnding, "--cluster-ca", ca}
}

// clusterFolders are folders with the certificates of two authorities of clusters of the same name.
func clusterFolders(t *testing.T) (ours, others string) {
	t.Helper()
	ours, others = t.TempDir(), t.TempDir()
	for _, dir := range []string{ours, others} {
		for _, args := range []string{"cluster-ca --cluster isp", "node node1", "operator alice", "feeder kea-a"} {
			makeTLS(t, dir, strings.Fields(args)...)
		}
	}
	return ours, others
}

// TestWhoNodesAreShown: the command line counts before the environment, and that before the user's file.
func TestWhoNodesAreShown(t *testing.T) {
	clitest.NoIdentity(t)
	ours, others := clusterFolders(t)
	secure := (&clitest.StatusServer{Leader: "node1"}).Start(t, nodeTLS(t, ours, mtls.Required))
	plain := (&clitest.StatusServer{Leader: "node1"}).Start(t)
	ask := func(node, want string, args ...string) {
		t.Helper()
		out, _, err := inProcess(t, append([]string{"status", "--cluster", node}, args...)...)
		if want == "" && (err != nil || !strings.Contains(out, "node1")) || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: error %v, want %q", args, err, want)
		}
	}
	ca := filepath.Join(ours, "cluster-ca.pem")
	ask(secure, "normally port 5470? If it requires TLS, show it a certificate: --cluster-cert, --cluster-key and --cluster-ca")
	ask(secure, "cp -ri cluster/operator/.config/leasehold ~/.config")
	ask(secure, "", identityFlags(filepath.Join(ours, "alice"), ca)...)
	ask(plain, "use no certificate: --cluster-cert ''", identityFlags(filepath.Join(ours, "alice"), ca)...)
	ask(secure, "it does not take the certificate, and its log says why", identityFlags(filepath.Join(others, "alice"), ca)...)
	ask(secure, "is it a node of this cluster?", identityFlags(filepath.Join(ours, "alice"), filepath.Join(others, "cluster-ca.pem"))...)
	ask(secure, "go together", "--cluster-cert", filepath.Join(ours, "alice.pem"))
	ask(secure, "--cluster-cert: ", "--cluster-cert=none", "--cluster-ca=none", "--cluster-key=none")

	folder := filepath.Join(os.Getenv("XDG_CONFIG_HOME"), "leasehold")
	errtest.Must(t, os.Mkdir(folder, 0o700))
	write := func(text string) {
		t.Helper()
		errtest.Must(t, os.WriteFile(filepath.Join(folder, "client.yaml"), []byte(text), 0o600))
	}
	write("cluster: []\n")
	ask(plain, "") // nobody needs it
	write(fmt.Sprintf("tls: {certificate: %s/alice.pem, key: %s/alice.key, ca: %s}\n", ours, ours, ca))
	ask(secure, "")
	ask(plain, "", "--cluster-cert", "")
	for name, file := range map[string]string{cli.CertificateVariable: "alice.pem", cli.KeyVariable: "alice.key", cli.CAVariable: "cluster-ca.pem"} {
		t.Setenv(name, filepath.Join(others, file))
	}
	ask(secure, "is it a node of this cluster?")
	ask(secure, "", identityFlags(filepath.Join(ours, "alice"), ca)...)
	t.Setenv(cli.CertificateVariable, "")
	ask(plain, "")
}

// TestCommandBesideNodeWithTLS: on the machine of a node that requires TLS it is said how to make the certificate that is missing.
func TestCommandBesideNodeWithTLS(t *testing.T) {
	ours, _ := clusterFolders(t)
	secure := (&clitest.StatusServer{Leader: "node1"}).Start(t, nodeTLS(t, ours, mtls.Required))
	file := filepath.Join(t.TempDir(), "leasehold.yaml")
	t.Setenv(cli.NodeFileVariable, file)
	t.Setenv(cli.ClusterVariable, "")
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	const hint = "leasehold tls operator NAME"
	for mode, want := range map[string]bool{"required": true, "prefer": false, "off": false} {
		errtest.Must(t, os.WriteFile(file, fmt.Appendf(nil, "grpc: {listen: %q}\ncluster: {tls: {mode: %s}}\n", secure, mode), 0o600))
		if _, _, err := inProcess(t, "members"); err == nil || strings.Contains(err.Error(), hint) != want {
			t.Errorf("mode %s: error %v", mode, err)
		}
	}
}

// TestStoppedNodeIsToBeStarted: where nothing answers, the first advice is to start the node, and no certificate is spoken of.
func TestStoppedNodeIsToBeStarted(t *testing.T) {
	file := filepath.Join(t.TempDir(), "leasehold.yaml")
	t.Setenv(cli.NodeFileVariable, file)
	errtest.Must(t, os.WriteFile(file, []byte("cluster: {tls: {mode: required}}\n"), 0o600))
	f := cli.NodesFlag{Nodes: new([]string)}
	f.FromNode()
	err := f.Unanswered(cli.CallError{Err: status.Error(codes.Unavailable, `transport: Error while dialing: dial tcp 127.0.0.1:5470: connect: connection refused"`)})
	if lines := strings.Split(err.Error(), "\n"); !strings.Contains(lines[1], "start it: ") || strings.Contains(err.Error(), "TLS") {
		t.Errorf("said %v", err)
	}
}

// TestRootOfANodeSeesItsCluster: without a certificate of his own he shows that of the node.
func TestRootOfANodeSeesItsCluster(t *testing.T) {
	ours, _ := clusterFolders(t)
	secure := (&clitest.StatusServer{Leader: "node1"}).Start(t, nodeTLS(t, ours, mtls.Required))
	file := filepath.Join(ours, "leasehold.yaml")
	t.Setenv(cli.NodeFileVariable, file)
	t.Setenv(cli.ClusterVariable, "")
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	errtest.Must(t, os.WriteFile(file, fmt.Appendf(nil, "grpc: {listen: %q}\ncluster: {tls: {mode: required, certificate: node1.pem, key: node1.key, ca: cluster-ca.pem}}\n", secure), 0o600))
	t.Setenv(cli.CertificateVariable, "") // to have it back after the test
	errtest.Must(t, os.Unsetenv(cli.CertificateVariable))
	if _, _, err := inProcess(t, "status"); err != nil {
		t.Error(err)
	}
	t.Setenv(cli.CertificateVariable, "")
	if _, _, err := inProcess(t, "status"); err == nil {
		t.Error("the node's certificate was shown, although clear text was asked for")
	}
}

// TestStatusBesideAnAgent: where there is no node, `leasehold status` asks the nodes that the agent feeds, and shows them its certificate. Others
// do not: an agent may do no more, and what changes a cluster is never sent where nobody has named it.
func TestStatusBesideAnAgent(t *testing.T) {
	clitest.NoIdentity(t)
	ours, _ := clusterFolders(t)
	secure := (&clitest.StatusServer{Leader: "node1", Fed: []string{"kea-a"}}).Start(t, nodeTLS(t, ours, mtls.Required))
	t.Setenv(cli.NodeFileVariable, filepath.Join(ours, "leasehold.yaml"))
	t.Setenv(cli.ClusterVariable, "")
	errtest.Must(t, os.WriteFile(filepath.Join(ours, "feed.yaml"), fmt.Appendf(nil, "cluster: [%q]\ntls: {certificate: kea-a.pem, key: kea-a.key, ca: cluster-ca.pem}\n"+
		"sources: [{name: kea-a, isc_dhcp: {leases: none}}]\n", secure), 0o600))
	if out, _, err := inProcess(t, "status"); err != nil || !strings.Contains(out, "node1") {
		t.Errorf("%v: %s", err, out)
	}
	c, _, err := newRoot("test").Find([]string{"sources"})
	errtest.Must(t, err)
	errtest.Must(t, cli.FindNodes(c, nil)) // it is not run: nobody knows who listens there
	if asked := c.Flags().Lookup("cluster").Value.String(); !strings.HasPrefix(asked, "127.0.0.1:5470,") {
		t.Errorf("`leasehold sources` asks %s", asked)
	}
}

// TestFeedersShowTheirCertificate, and `query`, which is a relay, does not show an operator's.
func TestFeedersShowTheirCertificate(t *testing.T) {
	ours, _ := clusterFolders(t)
	s := &clitest.IngestServer{Fed: make(chan string, 1)}
	node := s.Start(t, nodeTLS(t, ours, mtls.Required))
	for name, file := range map[string]string{cli.CertificateVariable: "kea-a.pem", cli.KeyVariable: "kea-a.key", cli.CAVariable: "cluster-ca.pem"} {
		t.Setenv(name, filepath.Join(ours, file))
	}
	if _, _, err := inProcess(t, "feed", "kea", "--once", "--quiet", "--leases", "../../feed/kea/testdata/kea-3.3/kea-leases6.csv", "--source", "kea-a", "--cluster", node); err != nil {
		t.Fatal(err)
	}
	if who := <-s.Fed; who != "feeder kea-a" {
		t.Errorf("the node was fed by %q", who)
	}
	if _, _, err := inProcess(t, "query", "address", "2001:db8::1", "--server", "[::1]:1", "--tls"); err == nil || !strings.Contains(err.Error(), "--tls needs --tls-cert") {
		t.Errorf("query: %v", err)
	}
}

func makeTLS(t *testing.T, dir string, args ...string) string {
	t.Helper()
	out, said, err := inProcess(t, append(append([]string{"tls"}, args...), "--dir", dir)...)
	if err != nil {
		t.Fatalf("tls %q: %v\n%s", args, err, said)
	}
	return out
}
