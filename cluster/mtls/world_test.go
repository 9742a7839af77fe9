package mtls

import (
	"context"
	"net"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/leasehold/leasehold/internal/test/catest"
	"github.com/leasehold/leasehold/internal/test/errtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// world is an authority and the files that it signs.
type world struct {
	*catest.Folder
	t *testing.T
}

func newWorld(t *testing.T) *world {
	t.Helper()
	return &world{Folder: catest.New(t), t: t}
}

// issue writes a certificate and its key, and returns the configuration of who has them.
func (w *world) issue(file string, valid time.Duration, names ...string) Config {
	w.t.Helper()
	c := Config{CA: w.CA, Mode: Required}
	c.Certificate, c.Key = w.Issue(file, valid, names...)
	return c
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
