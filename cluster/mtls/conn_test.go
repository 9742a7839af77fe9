package mtls

import (
	"errors"
	"log/slog"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/leasehold/leasehold/internal/keyfile"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/logtest"
)

func TestEachModeMeetsEachMode(t *testing.T) {
	w := newWorld(t)
	in := func(m Mode) func(*Config) { return func(c *Config) { c.Mode = m } }
	for _, tc := range []struct {
		server, client Mode
		clear          bool
		tries          int // until a connection stands; 0: never
	}{
		{Accept, Off, true, 1}, {Accept, Accept, true, 1}, {Accept, Prefer, false, 1}, {Accept, Required, false, 1},
		{Prefer, Off, true, 1}, {Prefer, Accept, true, 1}, {Prefer, Prefer, false, 1}, {Prefer, Required, false, 1},
		{Required, Off, true, 0}, {Required, Accept, false, 2}, {Required, Prefer, false, 1}, {Required, Required, false, 1},
	} {
		server, client := w.load(Node, "n1", in(tc.server)), w.load(Node, "n2", in(tc.client))
		tries := 0
		for try := 1; try <= 3 && tries == 0; try++ {
			if at, serverErr, clientErr := meet(t, server, client, Raft); serverErr == nil && clientErr == nil {
				if tries = try; at.Clear() != tc.clear {
					t.Errorf("%s meets %s: in clear text: %t", tc.client, tc.server, at.Clear())
				}
			} else if tc.client == Off && !errors.Is(serverErr, ErrClear) {
				t.Errorf("%s meets %s: %v", tc.client, tc.server, serverErr)
			}
		}
		if tries != tc.tries {
			t.Errorf("%s meets %s: %d tries, want %d", tc.client, tc.server, tries, tc.tries)
		}
	}
}

// The released version closes a connection that does not begin as its own do.
func TestPreferReachesANodeThatKnowsNoTLS(t *testing.T) {
	w := newWorld(t)
	client := w.load(Node, "n2", func(c *Config) { c.Mode = Prefer })
	if client.fallbacks.useTLS(Prefer, "node.example:5470") == false {
		t.Fatal("a node that prefers TLS begins in clear text")
	}
	conn := client.Client(nil, Raft, "node.example:5470")
	conn.secure = true
	client.failed(conn, os.ErrDeadlineExceeded)
	if !client.fallbacks.useTLS(Prefer, "node.example:5470") {
		t.Error("a slow peer is taken for one that knows no TLS")
	}
	client.failed(conn, syscall.ECONNRESET)
	if client.fallbacks.useTLS(Prefer, "node.example:5470") {
		t.Error("a peer that ended a TLS connection is not tried in clear text")
	}
	if client.fallbacks.useTLS(Required, "node.example:5470") == false {
		t.Error("a node that requires TLS would speak clear text")
	}
}

func TestWhoIsRefused(t *testing.T) {
	w, stranger := newWorld(t), newWorld(t)
	log := &logtest.Buffer{}
	server := w.load(Node, "n1", func(c *Config) {
		c.Logger = slog.New(slog.NewTextHandler(log, nil))
		c.Grants = []Grant{{Role: Node, Names: []string{"n7.example"}}, {Role: Feeder, Names: []string{"kea.example"}, Sources: []string{"kea-a"}}}
	})
	issue := func(names ...string) *Credentials { // who shows a certificate that Load would not take
		c, cfg := w.load(Operator, "x", nil), w.issue("x", time.Hour, names...)
		var err error
		if c.store, err = keyfile.Open(keyfile.Files{Certificate: cfg.Certificate, Key: cfg.Key, CA: cfg.CA}); err != nil {
			t.Fatal(err)
		}
		return c
	}
	expired := w.issue("old", -time.Hour, Identity{Cluster: "isp", Role: Node, Name: "n5"}.URI())
	old, err := Load(expired)
	errtest.Must(t, err)
	foreign := stranger.load(Node, "n6", func(c *Config) { c.CA = w.CA })
	for name, tc := range map[string]struct {
		client *Credentials
		port   Port
		want   string // in the server's error; empty: it passes
	}{
		"a node":                              {w.load(Node, "n2", nil), Raft, ""},
		"a granted node":                      {issue("n7.example"), Raft, ""},
		"a feeder over gRPC":                  {issue("kea.example"), GRPC, ""},
		"a feeder at Raft's port":             {issue("kea.example"), Raft, "Raft is for nodes"},
		"an operator at Raft's port":          {w.load(Operator, "alice", nil), Raft, "Raft is for nodes"},
		"a certificate without role":          {issue("www.example"), GRPC, "names none"},
		"one of another cluster":              {issue("leasehold://other/node/n1"), GRPC, `cluster "other"`},
		"a role that there is not":            {issue("leasehold://isp/king/n1"), GRPC, "no such role"},
		"two roles":                           {issue("leasehold://isp/node/n1", "leasehold://isp/operator/n1"), GRPC, "names more than one"},
		"an expired one":                      {old, GRPC, "expired"},
		"one that another authority signed":   {foreign, GRPC, "unknown authority"},
		"clear text":                          {nil, GRPC, "clear text"},
		"clear text over HTTP":                {nil, HTTP, ""},
		"a certificate without role, by HTTP": {issue("www.example"), HTTP, ""},
	} {
		_, err, clientErr := meet(t, server, tc.client, tc.port)
		if tc.want == "" && (err != nil || clientErr != nil) || tc.want != "" && (err == nil || clientErr == nil || !strings.Contains(err.Error(), tc.want)) {
			t.Errorf("%s: %v, and the client %v, want %q", name, err, clientErr, tc.want)
		}
	}
	if n := strings.Count(log.String(), "refused a connection"); n != 1 {
		t.Errorf("%d lines of one host within a minute, want 1:\n%s", n, log)
	}
}

func TestConnectionsEndWhenTheAuthorityGoes(t *testing.T) {
	w, next := newWorld(t), newWorld(t)
	server, client := w.load(Node, "n1", nil), w.load(Node, "n2", nil)
	at, err, clientErr := meet(t, server, client, Raft)
	if err != nil || clientErr != nil {
		t.Fatal(err, clientErr)
	}
	w.Write("ca.pem", append(append([]byte{}, w.PEM...), next.PEM...))
	if err := server.Reload(); err != nil || !server.fit(at) {
		t.Fatalf("two authorities stand side by side: %v, fit: %t", err, server.fit(at))
	}
	w.Write("ca.pem", next.PEM)
	if err := server.Reload(); err != nil || server.fit(at) {
		t.Fatalf("the first authority is gone: %v, and the connection is fit", err)
	}
	<-server.open.changed()
	server.open.endUnfit(t.Context(), server)
	if _, err := at.Read(make([]byte, 1)); err == nil {
		t.Error("the connection goes on")
	}
	errtest.Must(t, os.Remove(w.CA))
	if err := server.Reload(); err == nil {
		t.Error("a missing file is taken")
	}
	if at, err, clientErr := meet(t, next.load(Node, "n3", nil), next.load(Node, "n4", nil), Raft); err != nil || clientErr != nil {
		t.Error(at, err, clientErr)
	}
}

func TestExpiryAloneEndsNoConnection(t *testing.T) {
	w := newWorld(t)
	server, client := w.load(Node, "n1", nil), w.load(Node, "n2", nil)
	at, err, clientErr := meet(t, server, client, Raft)
	if err != nil || clientErr != nil {
		t.Fatal(err, clientErr)
	}
	at.peer[0].NotAfter = time.Now().Add(-time.Hour)
	if !server.fit(at) {
		t.Error("a peer whose certificate has expired since the handshake is cut off")
	}
}

func TestNodesWhoseCertificatesHaveExpiredAcceptEachOther(t *testing.T) {
	w := newWorld(t)
	expired := func(role Role, name string) *Credentials {
		cfg := w.issue("old-"+name, -time.Minute, Identity{Cluster: "isp", Role: role, Name: name}.URI())
		c, err := Load(cfg)
		errtest.Must(t, err)
		return c
	}
	n1, n2, valid := expired(Node, "n1"), expired(Node, "n2"), w.load(Node, "n3", nil)
	for _, port := range []Port{Raft, GRPC} {
		if _, err, clientErr := meet(t, n1, n2, port); err != nil || clientErr != nil {
			t.Errorf("%s: two expired nodes: %v, %v", port, err, clientErr)
		}
	}
	for name, c := range map[string][2]*Credentials{
		"a valid node takes an expired one":       {valid, n1},
		"an expired node is taken by a valid one": {n1, valid},
		"an expired feeder gets in":               {n1, expired(Feeder, "kea-a")},
		"an expired operator gets in":             {n1, expired(Operator, "alice")},
	} {
		if _, err, clientErr := meet(t, c[0], c[1], GRPC); err == nil && clientErr == nil {
			t.Error(name)
		}
	}
	if _, err, clientErr := meet(t, n1, newWorld(t).load(Node, "n4", func(c *Config) { c.CA = w.CA }), GRPC); err == nil && clientErr == nil {
		t.Error("an expired node takes one that another authority signed")
	}
}

// A node that took an authority before a certificate which that has signed would refuse all others, and they it.
func TestNodeKeepsItsFilesWhereTheNewOnesWouldCutItOff(t *testing.T) {
	w, next := newWorld(t), newWorld(t)
	node := w.load(Node, "n1", func(c *Config) { c.Cluster = "isp" })
	w.Write("ca.pem", next.PEM)
	if err := node.Reload(); err == nil || !strings.Contains(err.Error(), "none of the authorities") {
		t.Errorf("the own certificate leads nowhere: %v", err)
	}
	w.Write("ca.pem", append(append([]byte{}, w.PEM...), next.PEM...))
	if err := node.Reload(); err != nil {
		t.Errorf("both authorities: %v", err)
	}
	for name, uri := range map[string]string{"of another role": "leasehold://isp/reader/n1", "of another cluster": "leasehold://other/node/n1", "of no role": "n1.example"} {
		w.issue("node-n1", time.Hour, uri)
		if err := node.Reload(); !errors.Is(err, ErrRole) {
			t.Errorf("a certificate %s: %v", name, err)
		}
	}
	if own, err := node.Own(); err != nil || own.Name != "n1" || own.Role != Node {
		t.Errorf("the former certificate is not used: %v, %v", own, err)
	}
	w.issue("node-n1", time.Hour, "n1.example")
	if err := node.Reload(); !errors.Is(err, ErrRole) {
		t.Errorf("a certificate without a grant: %v", err)
	}
	node.Reconfigure(Required, []Grant{{Role: Node, Names: []string{"n1.example"}}}) // the new certificate was there first
	if err := node.Reload(); err != nil {
		t.Errorf("after the grant: %v", err)
	}
	if own, err := node.Own(); err != nil || own.Name != "n1.example" {
		t.Errorf("the new certificate is not used: %v, %v", own, err)
	}
}
