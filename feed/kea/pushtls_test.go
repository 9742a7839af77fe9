package kea_test

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/feed/kea"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/protocol/starttls/authority"
)

// lab is a folder of certificates.
type lab struct {
	t      *testing.T
	folder string
}

// authority makes one, whose certificate is in name.pem.
func (l lab) authority(name string) *authority.Authority {
	l.t.Helper()
	a, p, err := authority.New(name, time.Hour)
	errtest.Must(l.t, err)
	l.write(name, p)
	return a
}

// issue writes a certificate into name.pem and name.key.
func (l lab) issue(a *authority.Authority, name string, usage authority.Usage) {
	l.t.Helper()
	p, err := a.Issue(authority.Order{Usage: usage, Names: []string{"127.0.0.1"}, Valid: time.Hour})
	errtest.Must(l.t, err)
	l.write(name, p)
}

func (l lab) write(name string, p authority.Pair) {
	l.t.Helper()
	for path, text := range map[string][]byte{l.path(name + ".pem"): p.Certificate, l.path(name + ".key"): p.Key} {
		errtest.Must(l.t, os.WriteFile(path, text, 0o600))
	}
}

func (l lab) path(name string) string { return filepath.Join(l.folder, name) }

// client trusts an authority and shows a certificate; empty: none.
func (l lab) client(ca, name string) *http.Client {
	l.t.Helper()
	text, err := os.ReadFile(l.path(ca + ".pem"))
	errtest.Must(l.t, err)
	c := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12}
	c.RootCAs.AppendCertsFromPEM(text)
	if name != "" {
		pair, err := tls.LoadX509KeyPair(l.path(name+".pem"), l.path(name+".key"))
		errtest.Must(l.t, err)
		c.Certificates = []tls.Certificate{pair}
	}
	transport := &http.Transport{TLSClientConfig: c, DisableKeepAlives: true}
	return &http.Client{Transport: transport}
}

func (l lab) files(name, ca string) kea.PushFiles {
	f := kea.PushFiles{Certificate: l.path(name + ".pem"), Key: l.path(name + ".key")}
	if ca != "" {
		f.ClientCA = l.path(ca + ".pem")
	}
	return f
}

// TestMutualTLSAndRenewal: only certificates of the authority are let in, and renewed files are used without a restart; while they
// are unusable, those from before.
func TestMutualTLSAndRenewal(t *testing.T) {
	l := lab{t, t.TempDir()}
	ours, others := l.authority("ours"), l.authority("others")
	l.issue(ours, "server", authority.Server)
	l.issue(ours, "kea", authority.Requestor)
	l.issue(others, "stranger", authority.Requestor)
	config, err := l.files("server", "ours").TLS(nil)
	errtest.Must(t, err)
	r := keatest.Start(t, keatest.WithClock(kea.ServerConfig{PushTLS: config}, keatest.RecordedNow))
	r.URL = strings.Replace(r.URL, "http:", "https:", 1)
	body := keatest.Bulk([]map[string]any{keatest.SomeLease(0, nil)}, nil)
	works := func(c *http.Client) bool {
		reply, err := keatest.Post(t.Context(), c, r.URL, body, nil)
		return err == nil && reply.Result == 0 && reply.Status == http.StatusOK
	}
	if !works(l.client("ours", "kea")) {
		t.Error("Kea is not let in")
	}
	for _, name := range []string{"stranger", ""} {
		if works(l.client("ours", name)) {
			t.Errorf("%q is let in", name)
		}
	}
	if got := r.Server.Totals().Requests; got != 1 {
		t.Errorf("%d requests", got)
	}
	errtest.Must(t, os.WriteFile(l.path("server.key"), []byte("half"), 0o600))
	if !works(l.client("ours", "kea")) {
		t.Error("Kea is not let in while a file is being written")
	}
	l.issue(others, "server", authority.Server)
	if works(l.client("ours", "kea")) || !works(l.client("others", "kea")) {
		t.Error("the renewed certificate is not the one that is shown")
	}
}

func TestTLSWithoutClientCertificates(t *testing.T) {
	l := lab{t, t.TempDir()}
	l.issue(l.authority("ours"), "server", authority.Server)
	config, err := l.files("server", "").TLS(nil)
	errtest.Must(t, err)
	r := keatest.Start(t, keatest.WithClock(kea.ServerConfig{PushTLS: config, PushUser: "kea", PushPassword: "x"}, keatest.RecordedNow))
	r.URL = strings.Replace(r.URL, "http:", "https:", 1)
	reply, err := keatest.Post(t.Context(), l.client("ours", ""), r.URL, keatest.Bulk(nil, nil), func(q *http.Request) { q.SetBasicAuth("kea", "x") })
	if err != nil || reply.Status != http.StatusOK {
		t.Errorf("%+v, %v", reply, err)
	}
}

func TestTLSFilesThatCannotBeUsed(t *testing.T) {
	l := lab{t, t.TempDir()}
	l.issue(l.authority("ours"), "server", authority.Server)
	errtest.Must(t, os.WriteFile(l.path("empty.pem"), nil, 0o600))
	for name, f := range map[string]kea.PushFiles{
		"no certificate": l.files("absent", ""), "no authority": l.files("server", "absent"), "an empty authority": l.files("server", "empty"),
	} {
		if _, err := f.TLS(nil); !errors.Is(err, scan.ErrConfig) || !strings.Contains(err.Error(), l.folder) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
