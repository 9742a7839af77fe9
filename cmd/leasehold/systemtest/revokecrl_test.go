package systemtest

import (
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/internal/keyfile"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
)

// crl returns, in DER, a revocation list of an authority with the certificates of the holders.
func (r *revoking) crl(authority string, holders ...string) []byte {
	ca, err := tls.LoadX509KeyPair(r.path(authority+".pem"), r.path(authority+".key"))
	errtest.Must(r.t, err)
	list := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: time.Now().Add(-2 * time.Hour), NextUpdate: time.Now().Add(-time.Hour)}
	for _, h := range holders {
		chain, err := keyfile.ReadCertificates(r.path(h + ".pem"))
		errtest.Must(r.t, err)
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, x509.RevocationListEntry{SerialNumber: chain[0].SerialNumber, RevocationTime: time.Now()})
	}
	der, err := x509.CreateRevocationList(rand.Reader, list, ca.Leaf, ca.PrivateKey.(crypto.Signer))
	errtest.Must(r.t, err)
	return der
}

// TestCRLFiles changes the revocation lists of a running node: one in DER for relays, and one in PEM for the cluster.
func TestCRLFiles(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	r := &revoking{t: t, dir: t.TempDir()}
	for _, args := range []string{"cluster-ca --cluster laptop", "node node1", "operator alice", "operator bob", "ca", "server ::1 --out server", "requestor relay1"} {
		r.issue(strings.Fields(args)...)
	}
	write := func(cluster, relays []byte) {
		text := strings.ReplaceAll(string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: cluster})), "\n", "\r\n")
		for name, b := range map[string][]byte{"cluster.crl": []byte("\ufeff" + text), "relays.crl": relays} {
			errtest.Must(t, errors.Join(os.WriteFile(r.path("new"), b, 0o600), os.Rename(r.path("new"), r.path(name))))
		}
	}
	write(r.crl("cluster-ca"), r.crl("ca"))
	r.Cluster = startCluster(t, 1, "tls.mode=required", "tls.certificate="+r.path("server.pem"), "tls.key="+r.path("server.key"),
		"tls.requestor_ca="+r.path("ca.pem"), "tls.crl="+r.path("relays.crl"), fmt.Sprintf("cluster.tls={mode: required, certificate: %q, key: %q, ca: %q, crl: %q}",
			r.path("node1.pem"), r.path("node1.key"), r.path("cluster-ca.pem"), r.path("cluster.crl")))
	node, doors := r.Nodes[0], r.doors(r.Nodes, "bob", "relay1")
	r.run("bob", r.GRPC(), "no certificate is revoked", "tls", "revoked")
	var open []net.Conn
	for _, d := range doors {
		conn, err := r.open(d)
		errtest.Must(t, err)
		open = append(open, conn)
	}

	write(r.crl("cluster-ca", "bob"), r.crl("ca", "relay1"))
	errtest.Must(t, node.Signal(syscall.SIGHUP))
	for i, conn := range open {
		if err := readToEnd(conn, 30*time.Second); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the connection of %s is still open", doors[i])
		}
	}
	r.requireRefused(doors)
	r.run("alice", r.GRPC(), "no certificate is revoked", "tls", "revoked")
	if status, out, errs := clitest.Run(t, "config", "check", node.Config); status != 0 || !strings.Contains(out+errs, "lacks later revocations") {
		t.Errorf("config check of overdue lists: status %d\n%s%s", status, out, errs)
	}

	write(r.crl("ca"), r.crl("cluster-ca")) // mixed up
	errtest.Must(t, node.Signal(syscall.SIGHUP))
	clitest.Until(t, clitest.Deadline(t, time.Minute), "the log names both files", func() bool {
		log, err := node.Log()
		errtest.Must(t, err)
		return strings.Contains(log, "cluster.crl: the CRL of") && strings.Contains(log, "relays.crl: the CRL of")
	})
	r.requireRefused(doors)
}
