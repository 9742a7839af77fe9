package setup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/setup/certfolder"
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/worldtest"
	"github.com/leasehold/leasehold/protocol/bulk"
	"github.com/leasehold/leasehold/protocol/leasequery"
	"github.com/leasehold/leasehold/protocol/leasequery/leasequerytest"
	"github.com/leasehold/leasehold/protocol/starttls"
)

// serveTLS is a server that wants TLS by the files that `leasehold tls` made, and knows who is called bng-1.example.
func serveTLS(t *testing.T, dir string) string {
	t.Helper()
	s := worldtest.New(worldtest.NewStore(), []byte{0, 2, 0, 0, 0, 9, 1})
	errtest.Must(t, s.Put(leasequerytest.DefineLink("net", []string{"2001:db8::/64"}), leasequerytest.Lease(binding.NA, "2001:db8::1", "\x00\x01client", nil)))
	creds, err := starttls.Load(starttls.Files{
		Certificate: filepath.Join(dir, "node.pem"), Key: filepath.Join(dir, "node.key"), RequestorCA: filepath.Join(dir, "ca.pem"),
	}, nil, nil)
	errtest.Must(t, err)
	policy, err := leasequery.NewPolicy([]leasequery.Requestor{{Name: "bng", Names: []string{"bng-1.example"}}})
	errtest.Must(t, err)
	server := bulk.New(bulk.Config{TLS: bulk.TLS{Mode: starttls.Required, Credentials: creds}}, leasequery.New(leasequery.Config{}, s), policy, nil, nil)
	l, err := net.Listen("tcp", "[::1]:0")
	errtest.Must(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	ran := make(chan error, 1)
	go func() { ran <- server.Run(ctx, l) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ran; err != nil {
			t.Error(err)
		}
	})
	return l.Addr().String()
}

// TestTLSCommands makes an authority and certificates, lets a server use them, and asks it.
func TestTLSCommands(t *testing.T) {
	dir := t.TempDir()
	must := func(args ...string) string {
		t.Helper()
		out, said, err := inProcess(t, args...)
		if err != nil {
			t.Fatalf("%q: %v\n%s", args, err, said)
		}
		return out
	}
	must("tls", "ca", "--dir", dir)
	if out := must("tls", "server", "node.example", "::1", "--dir", dir, "--out", "node"); !strings.Contains(out, "certificate: node.pem") {
		t.Errorf("said\n%s", out)
	}
	if out := must("tls", "requestor", "bng-1.example", "--dir", dir); !strings.Contains(out, `names: ["bng-1.example"]`) {
		t.Errorf("said\n%s", out)
	}
	var w certfolder.Files
	errtest.Must(t, json.Unmarshal([]byte(must("tls", "requestor", "spiffe://isp/bng-2", "--dir", dir, "--json")), &w))
	for path, want := range map[string]fs.FileMode{w.Key: 0o600, filepath.Join(dir, "ca.key"): 0o600, filepath.Join(dir, "node.key"): 0o600, w.Certificate: 0o644} {
		if info, err := os.Stat(path); err != nil || info.Mode().Perm()&^want != 0 {
			t.Errorf("%s: %v, %v, want %v", path, info, err, want)
		}
	}
	addr := serveTLS(t, dir)
	query := func(with ...string) (string, string, error) {
		return inProcess(t, append([]string{"query", "address", "2001:db8::1", "--server", addr, "--rounds", "1"}, with...)...)
	}
	as := func(name string, more ...string) []string {
		return append([]string{"--tls", "--tls-ca", filepath.Join(dir, "ca.pem"), "--tls-cert", filepath.Join(dir, name+".pem"), "--tls-key", filepath.Join(dir, name+".key")}, more...)
	}
	if out, said, err := query(as("bng-1.example", "--json")...); err != nil || !strings.Contains(out, `"address":"2001:db8::1"`) {
		t.Errorf("%s%s%v", out, said, err)
	}
	if out, said, err := query(as("bng-1.example", "--tls-server-name", "node.example")...); err != nil {
		t.Errorf("%s%s%v", out, said, err)
	}
	for name, args := range map[string][]string{
		"in clear":                        nil,
		"by a name that nobody has":       as("spiffe___isp_bng-2"),
		"another name of the server":      as("bng-1.example", "--tls-server-name", "other.example"),
		"without a certificate":           {"--tls"},
		"flags without --tls":             {"--tls-ca", filepath.Join(dir, "ca.pem")},
		"a certificate that is not there": as("none"),
		"a server's certificate":          as("node"),
	} {
		if out, _, err := query(args...); err == nil || out != "" {
			t.Errorf("%s: %q, %v", name, out, err)
		}
	}
}

// TestTLSCommandsWriteOverNothing, and leave nothing half made.
func TestTLSCommandsWriteOverNothing(t *testing.T) {
	dir := t.TempDir()
	if _, _, err := inProcess(t, "tls", "server", "x.example", "--dir", dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without an authority: %v", err)
	}
	if _, _, err := inProcess(t, "tls", "ca", "--dir", dir); err != nil {
		t.Fatal(err)
	}
	before, err := os.ReadFile(filepath.Join(dir, "ca.key"))
	errtest.Must(t, err)
	errtest.Must(t, os.WriteFile(filepath.Join(dir, "x.example.pem"), []byte("mine"), 0o600))
	for _, args := range [][]string{{"ca"}, {"server", "x.example"}, {"requestor", "x.example"}} {
		if _, _, err := inProcess(t, append(append([]string{"tls"}, args...), "--dir", dir)...); !errors.Is(err, fs.ErrExist) {
			t.Errorf("%q: %v", args, err)
		}
	}
	for _, args := range [][]string{
		{"server", "y.example", "--out", "../y"}, {"server", "y.example", "--out", "ca"}, {"server", "a b"}, {"server"}, {"requestor", "y.example", "--days", "0"},
	} {
		if _, _, err := inProcess(t, append(append([]string{"tls"}, args...), "--dir", dir)...); err == nil {
			t.Errorf("%q: no error", args)
		}
	}
	after, err := os.ReadFile(filepath.Join(dir, "ca.key"))
	if err != nil || !bytes.Equal(before, after) {
		t.Errorf("the authority's key has changed: %v", err)
	}
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) != 3 {
		t.Errorf("%v, %v, want ca.key, ca.pem and x.example.pem", entries, err)
	}
}
