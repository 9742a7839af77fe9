package control_test

import (
	"crypto/tls"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/keatest"
	"github.com/leasehold/leasehold/feed/kea/internal/pages"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/protocol/starttls/authority"
)

func newAuthority(t *testing.T, name string) (*authority.Authority, authority.Pair) {
	t.Helper()
	a, p, err := authority.New(name, time.Hour)
	errtest.Must(t, err)
	return a, p
}

func issue(t *testing.T, a *authority.Authority, o authority.Order) authority.Pair {
	t.Helper()
	p, err := a.Issue(o)
	errtest.Must(t, err)
	return p
}

func TestControlAgent(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	k := keatest.NewKea(t, nil)
	k.Start()
	k.AddMany(0, 500)
	at := k.Agent(map[string]any{"authentication": map[string]any{
		"type": "basic", "realm": "kea", "clients": []any{map[string]any{"user": "leasehold", "password": "correct horse"}},
	}})
	password := filepath.Join(k.Dir, "password")
	errtest.Must(t, os.WriteFile(password, []byte("correct horse\n"), 0o600))
	asked := keatest.NewControl(t, control.ControlConfig{URL: "http://" + at, User: "leasehold", PasswordFile: password})
	b := &keatest.Book{}
	_, _ = keatest.Follow(t, pages.PageReaderConfig{Kea: keatest.NewState(asked), Page: 100}, b)
	if want, got := k.All(), b.Complete(t, 1); !maps.Equal(want, got) || len(got) != 500 || !b.Linked || len(b.Links) != 2 {
		t.Errorf("%d links (-Kea +walk):\n%.3000s", len(b.Links), cmp.Diff(want, got))
	}
	if skew, measured := asked.Skew(); !measured || skew.Abs() > 2*time.Second {
		t.Errorf("skew %v, measured %v: one machine has one clock", skew, measured)
	}
	if _, err := keatest.NewControl(t, control.ControlConfig{URL: "http://" + at, User: "leasehold", Password: "wrong"}).Version(t.Context()); !errors.Is(err, control.ErrUnauthorized) {
		t.Errorf("wrong password: %v", err)
	}
	if _, err := keatest.NewControl(t, control.ControlConfig{URL: "http://" + at}).Version(t.Context()); !errors.Is(err, control.ErrUnauthorized) {
		t.Errorf("no password: %v", err)
	}
	// The password is read for each command.
	errtest.Must(t, os.WriteFile(password, []byte("old"), 0o600))
	if _, err := asked.Version(t.Context()); !errors.Is(err, control.ErrUnauthorized) {
		t.Errorf("changed password: %v", err)
	}
	errtest.Must(t, os.Remove(password))
	if _, err := asked.Version(t.Context()); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("no password file: %v", err)
	}
	bare := k.Agent(map[string]any{"control-sockets": map[string]any{"dhcp4": map[string]any{"socket-type": "unix", "socket-name": k.Socket}}})
	if _, err := keatest.NewControl(t, control.ControlConfig{URL: "http://" + bare}).Version(t.Context()); err == nil || !strings.Contains(err.Error(), "control-sockets.dhcp6") {
		t.Errorf("an agent that knows no Kea: %v", err)
	}
	k.Stop()
	if _, err := keatest.NewControl(t, control.ControlConfig{URL: "http://" + at, User: "leasehold", Password: "correct horse"}).Version(t.Context()); err == nil {
		t.Error("an agent answers for a Kea that is not there")
	} else {
		t.Logf("without Kea the agent says: %v", err)
	}
}

func TestControlAgentOverTLS(t *testing.T) {
	t.Parallel()
	k := keatest.NewKea(t, nil)
	k.Start()
	k.AddMany(0, 30)
	kea, root := newAuthority(t, "kea")
	ca, _ := k.Pem("ca", root)
	serverCertificate, serverKey := k.Pem("server", issue(t, kea, authority.Order{Usage: authority.Server, Names: []string{"kea.example.org"}, Valid: time.Hour}))
	certificate, key := k.Pem("client", issue(t, kea, authority.Order{Usage: authority.Requestor, Names: []string{"leasehold.example.org"}, Valid: time.Hour}))
	at := k.Agent(map[string]any{"trust-anchor": ca, "cert-file": serverCertificate, "key-file": serverKey, "cert-required": true})
	good := control.ControlConfig{URL: "https://" + at + "/", CA: ca, Certificate: certificate, Key: key, ServerName: "kea.example.org"}
	b := &keatest.Book{}
	_, _ = keatest.Follow(t, pages.PageReaderConfig{Kea: keatest.NewState(keatest.NewControl(t, good)), Page: 10}, b)
	if want, got := k.All(), b.Complete(t, 1); !maps.Equal(want, got) || len(got) != 30 {
		t.Errorf("(-Kea +walk):\n%.3000s", cmp.Diff(want, got))
	}
	ask := func(change func(c *control.ControlConfig)) error {
		c := good
		change(&c)
		_, err := keatest.NewControl(t, c).Version(t.Context())
		return err
	}
	if err := ask(func(c *control.ControlConfig) { c.ServerName = "" }); err == nil || !strings.Contains(err.Error(), "set server_name") {
		t.Errorf("the certificate bears no address: %v", err)
	}
	if err := ask(func(c *control.ControlConfig) { c.CA = "" }); err == nil || !strings.Contains(err.Error(), "set ca") {
		t.Errorf("unknown authority: %v", err)
	}
	if err := ask(func(c *control.ControlConfig) { c.Certificate, c.Key = "", "" }); err == nil || !strings.Contains(err.Error(), "set certificate and key") {
		t.Errorf("Kea is shown no certificate: %v", err)
	}
	if err := ask(func(c *control.ControlConfig) { c.CA = key }); err == nil || !strings.Contains(err.Error(), "no certificate in") {
		t.Errorf("a key as CA: %v", err)
	}
	if err := ask(func(c *control.ControlConfig) { c.Key = certificate }); err == nil || !strings.Contains(err.Error(), "TLS: certificate") {
		t.Errorf("a certificate as key: %v", err)
	}
	if err := ask(func(c *control.ControlConfig) { c.URL = "http://" + at }); err == nil || !strings.Contains(err.Error(), "is it https://?") {
		t.Errorf("in clear: %v", err)
	}
}

// TestTLSFilesAreReadAgain: a connection is made with the files as they are then, or, when these cannot be used, as they were.
func TestTLSFilesAreReadAgain(t *testing.T) {
	k := &keatest.KeaProcess{T: t, Dir: t.TempDir()}
	a, root := newAuthority(t, "one")
	ca, _ := k.Pem("ca", root)
	order := authority.Order{Usage: authority.Requestor, Names: []string{"leasehold.example.org"}, Valid: time.Hour}
	certificate, key := k.Pem("client", issue(t, a, order))
	i := &control.TLSFiles{Config: keatest.NewControl(t, control.ControlConfig{URL: "https://192.0.2.1/", CA: ca, Certificate: certificate, Key: key}).Config}
	load := func() *tls.Config {
		c, err := i.Load("192.0.2.1")
		errtest.Must(t, err)
		return c
	}
	first := load()
	if first.ServerName != "192.0.2.1" || first.MinVersion != tls.VersionTLS12 {
		t.Errorf("name %q, version %x", first.ServerName, first.MinVersion)
	}
	k.Pem("client", issue(t, a, order))
	second := load()
	if string(first.Certificates[0].Certificate[0]) == string(second.Certificates[0].Certificate[0]) {
		t.Error("the renewed certificate is not used")
	}
	errtest.Must(t, os.Truncate(certificate, 10))
	if third := load(); string(third.Certificates[0].Certificate[0]) != string(second.Certificates[0].Certificate[0]) {
		t.Error("half a file is not passed over")
	}
	if _, err := (&control.TLSFiles{Config: i.Config}).Load("x"); err == nil {
		t.Error("half a file is used when there is nothing before")
	}
}
