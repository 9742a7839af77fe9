package access_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/leasehold/leasehold/cluster/access"
	"github.com/leasehold/leasehold/cluster/audit"
	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/internal/test/catest"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/logtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// world is an authority, and the files that it signs for the cluster called isp.
type world struct {
	*catest.Folder
	t *testing.T
}

func newWorld(t *testing.T) *world {
	t.Helper()
	return &world{Folder: catest.New(t), t: t}
}

// load makes the credentials of who bears a role.
func (w *world) load(role mtls.Role, name string, mode mtls.Mode, sources ...string) *mtls.Credentials {
	w.t.Helper()
	uri := mtls.Identity{Cluster: "isp", Role: role, Name: name, Sources: sources}.URI()
	certificate, key := w.Issue(string(role)+"-"+name, 100*time.Hour, uri)
	c, err := mtls.Load(mtls.Config{Certificate: certificate, Key: key, CA: w.CA, Mode: mode})
	errtest.Must(w.t, err)
	return c
}

// node is a server with a guard.
type node struct {
	*access.Guard
	t           *testing.T
	credentials *mtls.Credentials // nil: TLS is off
	log         *logtest.Buffer
	auditFile   string
	addr        string // of gRPC
}

// newNode makes a node that serves nothing yet.
func newNode(t *testing.T, name string, c *mtls.Credentials) *node {
	t.Helper()
	n := &node{t: t, credentials: c, log: &logtest.Buffer{}, auditFile: filepath.Join(t.TempDir(), "audit.log")}
	file, err := audit.Open(n.auditFile, nil)
	errtest.Must(t, err)
	t.Cleanup(func() { file.Close() })
	n.Guard = access.New(access.Config{Credentials: c, Audit: file, Node: name, Logger: slog.New(slog.NewTextHandler(n.log, nil))})
	return n
}

// serveGRPC serves what register registers.
func (n *node) serveGRPC(register func(*grpc.Server)) {
	n.t.Helper()
	options := []grpc.ServerOption{grpc.UnaryInterceptor(n.Unary), grpc.StreamInterceptor(n.Stream), grpc.WaitForHandlers(true)}
	if n.credentials != nil {
		options = append(options, grpc.Creds(n.credentials.Transport()))
	}
	s, l := grpc.NewServer(options...), listen(n.t)
	register(s)
	served := make(chan error, 1)
	go func() { served <- s.Serve(l) }()
	n.t.Cleanup(func() {
		s.Stop()
		if err := <-served; err != nil {
			n.t.Errorf("serve gRPC: %v", err)
		}
	})
	n.addr = l.Addr().String()
}

type connKey struct{}

// serveHTTP serves an answer to every request that the guard lets through, and returns the address.
func (n *node) serveHTTP() string {
	n.t.Helper()
	l := listen(n.t)
	if n.credentials != nil {
		l = n.credentials.Listener(l, mtls.HTTP)
	}
	s := &http.Server{
		Handler: n.HTTP(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), func(r *http.Request) *mtls.Conn {
			c, _ := r.Context().Value(connKey{}).(*mtls.Conn)
			return c
		}),
		ConnContext: func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connKey{}, c) },
		ErrorLog:    slog.NewLogLogger(slog.DiscardHandler, slog.LevelInfo),
	}
	served := make(chan struct{})
	go func() {
		defer close(served)
		_ = s.Serve(l) // until Close
	}()
	n.t.Cleanup(func() {
		s.Close()
		<-served
	})
	return l.Addr().String()
}

// audited returns the lines of the audit log, without their times and the callers' ports.
func (n *node) audited() []map[string]any {
	n.t.Helper()
	b, err := os.ReadFile(n.auditFile)
	errtest.Must(n.t, err)
	var list []map[string]any
	for s := bufio.NewScanner(bytes.NewReader(b)); s.Scan(); {
		line := map[string]any{}
		errtest.Must(n.t, json.Unmarshal(s.Bytes(), &line))
		delete(line, "time")
		if from, ok := line["from"].(string); ok {
			line["from"], _, _ = net.SplitHostPort(from)
		}
		list = append(list, line)
	}
	return list
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	errtest.Must(t, err)
	return l
}

// dial connects to a node's gRPC; in clear text without credentials.
func dial(t *testing.T, addr string, c credentials.TransportCredentials, more ...grpc.DialOption) *grpc.ClientConn {
	t.Helper()
	if c == nil {
		c = insecure.NewCredentials()
	}
	conn, err := grpc.NewClient("passthrough:///"+addr, append(more, grpc.WithTransportCredentials(c))...)
	errtest.Must(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

func within(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	t.Cleanup(cancel)
	return ctx
}
