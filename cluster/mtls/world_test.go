package mtls

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/leasehold/leasehold/internal/errtest"
	"github.com/leasehold/leasehold/protocol/starttls/authority"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// world is an authority and the files that it signs.
type world struct {
	t   *testing.T
	ca  *authority.Authority
	pem []byte
	dir string
}

func newWorld(t *testing.T) *world {
	t.Helper()
	w := &world{t: t, dir: t.TempDir()}
	ca, pair, err := authority.New("cluster", 1000*time.Hour)
	errtest.Must(t, err)
	w.ca, w.pem = ca, pair.Certificate
	w.write("ca.pem", w.pem)
	return w
}

func (w *world) write(name string, b []byte) string {
	w.t.Helper()
	path := filepath.Join(w.dir, name)
	errtest.Must(w.t, os.WriteFile(path, b, 0o600))
	return path
}

// issue writes a certificate and its key, and returns the configuration of who has them.
func (w *world) issue(file string, valid time.Duration, names ...string) Config {
	w.t.Helper()
	pair, err := w.ca.Issue(authority.Order{Usage: authority.Member, Names: names, Valid: valid})
	errtest.Must(w.t, err)
	return Config{Certificate: w.write(file+".pem", pair.Certificate), Key: w.write(file+".key", pair.Key),
		CA: filepath.Join(w.dir, "ca.pem"), Mode: Required}
}

// load makes credentials of who bears a role in the cluster called isp.
func (w *world) load(role Role, name string, change func(*Config)) *Credentials {
	w.t.Helper()
	cfg := w.issue(string(role)+"-"+name, 100*time.Hour, Identity{Cluster: "isp", Role: role, Name: name}.URI())
	if change != nil {
		change(&cfg)
	}
	c, err := Load(cfg)
	errtest.Must(w.t, err)
	return c
}

// lines is a log that a test reads.
type lines struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(b)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

func (l *lines) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

// meet connects a client to a server over loopback and lets each say a word. It returns what each side has seen.
func meet(t *testing.T, server, client *Credentials, port Port) (at *Conn, serverErr, clientErr error) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	errtest.Must(t, err)
	defer ln.Close()
	accepted := make(chan error, 1)
	var there *Conn
	go func() {
		socket, err := ln.Accept()
		if err != nil {
			accepted <- err
			return
		}
		there = server.Server(socket, port)
		word := make([]byte, 4)
		if _, err = there.Read(word); err == nil {
			_, err = there.Write(word)
		}
		if err != nil {
			there.Close()
		}
		accepted <- err
	}()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	var d net.Dialer
	socket, err := d.DialContext(ctx, "tcp", ln.Addr().String())
	errtest.Must(t, err)
	here := net.Conn(socket)
	if client != nil {
		here = client.Client(socket, port, "node.example:5470")
	}
	defer here.Close()
	if _, clientErr = here.Write([]byte("Leas")); clientErr == nil {
		_, clientErr = here.Read(make([]byte, 4))
	}
	serverErr = <-accepted
	if serverErr == nil {
		t.Cleanup(func() { there.Close() })
	}
	return there, serverErr, clientErr
}
