package setup

import (
	"crypto/x509"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/setup/certfolder"
	"github.com/leasehold/leasehold/internal/certificate"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

// makeTLS runs `leasehold tls` in a folder.
func makeTLS(t *testing.T, dir string, args ...string) string {
	t.Helper()
	out, said, err := inProcess(t, append(append([]string{"tls"}, args...), "--dir", dir)...)
	if err != nil {
		t.Fatalf("tls %q: %v\n%s", args, err, said)
	}
	return out
}

// certificateOf reads the first certificate of a file.
func certificateOf(t *testing.T, dir, base string) *x509.Certificate {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(dir, base+certfolder.CertEnding))
	errtest.Must(t, err)
	list, err := certificate.Parse(b)
	errtest.Must(t, err)
	return list[0]
}

// TestClusterCertificates: each names its role, is good for both sides, and ends in a week of its own.
func TestClusterCertificates(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "tls")
	makeTLS(t, dir, "cluster-ca", "--cluster", "isp")
	var ends []time.Time
	for _, tc := range []struct {
		args  string
		names []string
		says  string
	}{
		{"node node1", []string{"node1", "leasehold://isp/node/node1"}, "    tls:\n      mode: required"},
		{"node node2 node2.example 2001:db8::2", []string{"node2", "node2.example", "leasehold://isp/node/node2", "2001:db8::2"}, "certificate: node2.pem"},
		{"feeder kea-a", []string{"leasehold://isp/feeder/kea-a"}, "may feed kea-a."},
		{"feeder agent1 --source a --source b", []string{"leasehold://isp/feeder/agent1?source=a&source=b"}, "may feed a, b."},
		{"operator alice", []string{"leasehold://isp/operator/alice"}, "client.yaml"},
		{"reader prometheus --out scrape", []string{"leasehold://isp/reader/prometheus"}, "certificate: scrape.pem"},
	} {
		out := makeTLS(t, dir, strings.Fields(tc.args)...)
		path, _, _ := strings.Cut(strings.TrimPrefix(out, "wrote "), "\n")
		c := certificateOf(t, dir, strings.TrimSuffix(filepath.Base(path), certfolder.CertEnding))
		if names := certificate.Names(c); !slices.Equal(names, tc.names) {
			t.Errorf("%s: names %q, want %q", tc.args, names, tc.names)
		}
		if !strings.Contains(out, tc.says) || !strings.Contains(out, "ends on "+c.NotAfter.Format("2006-01-02")) {
			t.Errorf("%s says\n%s", tc.args, out)
		}
		if !certificate.UsableFor(c, x509.ExtKeyUsageClientAuth) || !certificate.UsableFor(c, x509.ExtKeyUsageServerAuth) {
			t.Errorf("%s: usages %v", tc.args, c.ExtKeyUsage)
		}
		for _, other := range ends {
			if gap := c.NotAfter.Sub(other).Abs(); gap < 7*24*time.Hour {
				t.Errorf("%s ends %v from another", tc.args, gap)
			}
		}
		ends = append(ends, c.NotAfter)
		if info, err := os.Stat(strings.TrimSuffix(path, certfolder.CertEnding) + certfolder.KeyEnding); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("%s: the key is %v, %v", tc.args, info.Mode(), err)
		}
	}
	var w certfolder.Issued
	if err := json.Unmarshal([]byte(makeTLS(t, dir, "operator", "bob", "--json")), &w); err != nil || !w.NotAfter.Equal(certificateOf(t, dir, "bob").NotAfter) || w.Key == "" {
		t.Errorf("%+v, %v", w, err)
	}
}

// TestRenewCertificate: a new one of the same holder takes the place of the former, for whoever could read that.
func TestRenewCertificate(t *testing.T) {
	dir := t.TempDir()
	makeTLS(t, dir, "cluster-ca")
	makeTLS(t, dir, "node", "node1", "node1.example")
	makeTLS(t, dir, "feeder", "agent", "--source", "a", "--source", "b")
	errtest.Must(t, os.Chmod(filepath.Join(dir, "node1.key"), 0o640))
	for _, tc := range [][]string{{"node", "node1"}, {"feeder", "agent"}} {
		before := certificateOf(t, dir, tc[1])
		if _, _, err := inProcess(t, append([]string{"tls", "--dir", dir}, tc...)...); !errors.Is(err, fs.ErrExist) || !strings.Contains(err.Error(), "--renew") {
			t.Errorf("%s again: %v", tc[1], err)
		}
		makeTLS(t, dir, append(tc, "--renew")...)
		after := certificateOf(t, dir, tc[1])
		if before.SerialNumber.Cmp(after.SerialNumber) == 0 || !slices.Equal(certificate.Names(before), certificate.Names(after)) {
			t.Errorf("%q follows on %q", certificate.Names(after), certificate.Names(before))
		}
		if _, err := mtls.Load(mtls.Config{Certificate: filepath.Join(dir, tc[1]+certfolder.CertEnding), Key: filepath.Join(dir, tc[1]+certfolder.KeyEnding), CA: filepath.Join(dir, "cluster-ca.pem")}); err != nil {
			t.Error(err)
		}
	}
	if info, err := os.Stat(filepath.Join(dir, "node1.key")); err != nil || info.Mode().Perm() != 0o640 {
		t.Errorf("the key was for a group, and is %v, %v", info.Mode(), err)
	}
	makeTLS(t, dir, "feeder", "agent", "--source", "c", "--renew")
	if got := certificateOf(t, dir, "agent").URIs[0].String(); got != "leasehold://leasehold/feeder/agent?source=c" {
		t.Errorf("with another source: %s", got)
	}
	serial := certificateOf(t, dir, "node1").SerialNumber
	for _, args := range []string{"operator node1 --renew", "node node2 --out node1 --renew", "node node3 --renew"} {
		if _, _, err := inProcess(t, append([]string{"tls", "--dir", dir}, strings.Fields(args)...)...); err == nil {
			t.Errorf("%s: no error", args)
		}
	}
	if certificateOf(t, dir, "node1").SerialNumber.Cmp(serial) != 0 {
		t.Error("the certificate of node1 has gone")
	}
	if left, err := filepath.Glob(filepath.Join(dir, ".*")); err != nil || len(left) > 0 {
		t.Errorf("left behind: %q, %v", left, err)
	}
}

// TestAuthoritiesStayApart: that of relays makes nobody in the cluster, and that of the cluster signs for no other.
func TestAuthoritiesStayApart(t *testing.T) {
	dir := t.TempDir()
	makeTLS(t, dir, "ca")
	refused := func(args ...string) {
		t.Helper()
		if _, _, err := inProcess(t, append([]string{"tls", "--dir", dir}, args...)...); err == nil {
			t.Errorf("%q: no error", args)
		}
	}
	refused("node", "node1") // there is no authority of a cluster
	makeTLS(t, dir, "cluster-ca")
	refused("requestor", "bng-1", "leasehold://leasehold/node/node1")
	refused("server", "LEASEHOLD://leasehold/node/node1", "--out", "x")
	refused("server", "x.example", "--out", "cluster-ca")
	refused("operator", "cluster-ca")
	refused("operator", "")
	refused("feeder", "a", "--source", "")
	refused("node", "node1", "leasehold://leasehold/operator/x")
	refused("cluster-ca", "--cluster", "")
	refused("cluster-ca")
	for _, name := range []string{"cluster-ca.pem", "cluster-ca.key"} {
		b, err := os.ReadFile(filepath.Join(dir, strings.TrimPrefix(name, "cluster-")))
		errtest.Must(t, errors.Join(err, os.WriteFile(filepath.Join(dir, name), b, 0o600)))
	}
	refused("node", "node1") // the authority of relays under the other's name
}

func TestGossipKey(t *testing.T) {
	dir := t.TempDir()
	one, _, err := inProcess(t, "tls", "gossip-key")
	errtest.Must(t, err)
	makeTLS(t, dir, "gossip-key")
	b, err := os.ReadFile(filepath.Join(dir, "gossip.keys"))
	errtest.Must(t, err)
	if len(one) != 45 || len(b) != 45 || one == string(b) {
		t.Errorf("%q, %q: want two different lines of 44 characters", one, b)
	}
	if _, _, err := inProcess(t, "tls", "gossip-key", "--dir", dir); !errors.Is(err, fs.ErrExist) {
		t.Errorf("again: %v", err)
	}
}

// TestRenewAuthority: the former one stays until nobody shows a certificate of it any more, and who believes both can check both.
func TestRenewAuthority(t *testing.T) {
	dir := t.TempDir()
	makeTLS(t, dir, "cluster-ca", "--cluster", "isp")
	for _, name := range []string{"node1", "node2"} {
		makeTLS(t, dir, "node", name)
	}
	retire := []string{"tls", "cluster-ca", "--retire", "--dir", dir}
	if _, _, err := inProcess(t, retire...); err == nil {
		t.Error("the only authority is retired")
	}
	trusted := func(want ...bool) {
		t.Helper()
		b, err := os.ReadFile(filepath.Join(dir, "cluster-ca.pem"))
		errtest.Must(t, err)
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(b)
		for i, name := range []string{"node1", "node2", "before"} {
			if i >= len(want) {
				return
			}
			if _, err := certificateOf(t, dir, name).Verify(x509.VerifyOptions{Roots: roots}); (err == nil) != want[i] {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
	makeTLS(t, dir, "cluster-ca", "--renew")
	makeTLS(t, dir, "node", "node1", "--renew")
	trusted(true, true)
	if _, _, err := inProcess(t, retire...); err == nil || !strings.Contains(err.Error(), "has signed node2.pem:") {
		t.Errorf("while node2 has a certificate of the former authority: %v", err)
	}
	if _, _, err := inProcess(t, "tls", "cluster-ca", "--renew", "--dir", dir); err == nil {
		t.Error("a third authority is made")
	}
	former, err := os.ReadFile(filepath.Join(dir, "node2.pem"))
	errtest.Must(t, err)
	makeTLS(t, dir, "node", "node2", "--renew")
	makeTLS(t, dir, "cluster-ca", "--retire")
	errtest.Must(t, os.WriteFile(filepath.Join(dir, "before.pem"), former, 0o600))
	trusted(true, true, false)
	makeTLS(t, dir, "node", "node3") // its key is there
}
