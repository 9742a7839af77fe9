package systemtest

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/localcluster"
	"github.com/leasehold/leasehold/internal/test/errtest"
	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/protocol/requestor"
	"github.com/leasehold/leasehold/protocol/starttls"
)

// revoking is a cluster of three nodes with TLS at all ports, each with a certificate of its own, and the operator alice.
type revoking struct {
	tlsNode
	*localcluster.Cluster
}

func newRevoking(t *testing.T) *revoking {
	r := &revoking{t: t, dir: t.TempDir()}
	for _, args := range []string{"cluster-ca --cluster laptop", "node node1", "node node2", "node node3", "operator alice", "ca", "server ::1 --out server"} {
		r.issue(strings.Fields(args)...)
	}
	var err error
	r.Cluster, err = localcluster.New(localcluster.Config{Binary: clitest.Binary(t), Dir: t.TempDir(), Nodes: 3, Set: []string{
		fmt.Sprintf("tls={mode: required, certificate: %q, key: %q, requestor_ca: %q, max_strangers: 16, handshake_timeout: 1m}", r.path("server.pem"), r.path("server.key"), r.path("ca.pem")),
	}})
	errtest.Must(t, err)
	t.Cleanup(func() { errtest.Must(t, r.Close()) })
	for _, n := range r.Nodes {
		errtest.Must(t, n.Configure(fmt.Sprintf("cluster.tls={mode: required, certificate: %q, key: %q, ca: %q}",
			r.path(n.Name+".pem"), r.path(n.Name+".key"), r.path("cluster-ca.pem"))))
	}
	errtest.Must(t, r.Start(clitest.Deadline(t, 2*time.Minute)))
	return r
}

// run runs a command as an operator at some nodes, again and again until its output has want.
func (r *revoking) run(as string, at []string, want string, args ...string) {
	r.t.Helper()
	last := ""
	defer func() {
		if !strings.Contains(last, want) {
			r.t.Logf("leasehold %q: %s", args, last)
		}
	}()
	clitest.Until(r.t, clitest.Deadline(r.t, 2*time.Minute), fmt.Sprintf("leasehold %q says %q", args, want), func() bool {
		_, out, errs := clitest.Run(r.t, slices.Concat(args, []string{"--cluster", strings.Join(at, ","),
			"--cluster-cert", r.path(as + ".pem"), "--cluster-key", r.path(as + ".key"), "--cluster-ca", r.path("cluster-ca.pem")})...)
		last = out + errs
		return strings.Contains(last, want)
	})
}

// unrevoke takes a revocation back. It does not look at the command's output: an attempt that an election cuts off may have done the work.
func (r *revoking) unrevoke(at []string, name string) {
	r.t.Helper()
	r.run("alice", at, "is not revoked", "tls", "unrevoke", name)
}

// door is a port of a node, and the holder of a certificate who connects to it.
type door struct {
	node       *localcluster.Node
	port, addr string
	as         string
}

func (d door) String() string { return d.as + " at " + d.port + " of " + d.node.Name }

// doors returns every port of the nodes at which these holders are admitted. Their names begin with their roles.
func (r *revoking) doors(nodes []*localcluster.Node, holders ...string) (all []door) {
	for _, n := range nodes {
		cfg, _, err := config.Load(n.Config, nil)
		errtest.Must(r.t, err)
		for _, as := range holders {
			if strings.HasPrefix(as, "relay") {
				all = append(all, door{n, "leasequery", n.LeasequeryTCP, as})
				continue
			}
			all = append(all, door{n, "grpc", n.GRPC, as}, door{n, "http", n.HTTP, as})
			if strings.HasPrefix(as, "node") {
				all = append(all, door{n, "raft", cfg.Raft.Listen, as})
			}
		}
	}
	return all
}

// open connects, and sends what the port wants first, so that the node keeps the connection.
func (r *revoking) open(d door) (net.Conn, error) {
	socket, err := net.Dial("tcp", d.addr)
	if err != nil {
		return nil, err
	}
	r.t.Cleanup(func() { socket.Close() })
	ctx := clitest.Deadline(r.t, time.Minute)
	if d.port == "leasequery" {
		client, err := starttls.NewClient(starttls.ClientFiles{CA: r.path("ca.pem"), Certificate: r.path(d.as + ".pem"), Key: r.path(d.as + ".key")})
		errtest.Must(r.t, err)
		return requestor.StartTLS(ctx, socket, d.addr, client)
	}
	pair, err := tls.LoadX509KeyPair(r.path(d.as+".pem"), r.path(d.as+".key"))
	errtest.Must(r.t, err)
	conn := tls.Client(socket, &tls.Config{Certificates: []tls.Certificate{pair}, InsecureSkipVerify: true, NextProtos: []string{"h2"}})
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	_, _ = conn.Write([]byte(map[string]string{ // if the node has refused, the next read says so
		"grpc": "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00", "http": "GET /livez HTTP/1.1\r\nHost: node\r\n\r\n",
	}[d.port]))
	return conn, nil
}

// readToEnd returns why a connection ends; os.ErrDeadlineExceeded if it is still open after the wait.
func readToEnd(conn net.Conn, wait time.Duration) error {
	err := conn.SetReadDeadline(time.Now().Add(wait))
	for b := make([]byte, 4096); err == nil; {
		_, err = conn.Read(b)
	}
	return err
}

// requireRefused wants the alert of TLS at each door, which a node sends for nothing but a revocation here.
func (r *revoking) requireRefused(doors []door) {
	r.t.Helper()
	for _, d := range doors {
		clitest.Until(r.t, clitest.Deadline(r.t, time.Minute), "refusal of "+d.String(), func() bool {
			conn, err := r.open(d)
			if err == nil {
				err = readToEnd(conn, 5*time.Second)
				conn.Close()
			}
			return strings.Contains(err.Error(), "bad certificate")
		})
	}
}

// TestRevokedCertificatesAreRefused revokes a certificate of each role. Every port of every node ends its connections and refuses it, also
// after a restart without a quorum; others keep their connections.
func TestRevokedCertificatesAreRefused(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	r := newRevoking(t)
	for _, args := range []string{"node node9", "feeder feeder1", "operator operator1", "reader reader1", "requestor relay1", "requestor relay2"} {
		r.issue(strings.Fields(args)...)
	}
	var revoked []string
	for as, target := range map[string]string{"node9": "node/node9", "feeder1": r.path("feeder1.pem"), "operator1": "operator1",
		"reader1": "leasehold://laptop/reader/reader1", "relay1": "relay/relay1"} {
		connect := func(doors []door) (conns []net.Conn) {
			for _, d := range doors {
				conn, err := r.open(d)
				errtest.Must(t, err)
				conns = append(conns, conn)
			}
			return conns
		}
		doors, others := r.doors(r.Nodes, as), r.doors(r.Nodes, "alice", "relay2")
		opened := time.Now()
		lost, kept, began := connect(doors), connect(others), time.Now()
		r.run("alice", r.GRPC(), "revoked the certificate", "tls", "revoke", target)
		for i, conn := range lost {
			if err := readToEnd(conn, 30*time.Second); errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("the connection of %s is still open", doors[i])
			}
		}
		r.requireRefused(doors)
		took := time.Since(began)
		t.Logf("%s: %d connections ended and new ones refused %v after the command began", as, len(doors), took.Round(time.Millisecond))
		for i, conn := range kept {
			// After long, nodes close idle connections by themselves.
			if err := readToEnd(conn, 5*time.Millisecond); !errors.Is(err, os.ErrDeadlineExceeded) && time.Since(opened) < 3*time.Second {
				t.Errorf("the connection of %s has ended with that of %s: %v", others[i], as, err)
			}
			conn.Close()
		}
		revoked = append(revoked, as)
	}
	for _, n := range r.Nodes {
		errtest.Must(t, n.Kill())
	}
	for _, n := range r.Nodes { // each alone
		errtest.Must(t, n.Start())
		r.requireRefused(r.doors([]*localcluster.Node{n}, "node9", "feeder1", "operator1", "reader1")) // it admits no relay before it has been ready
		r.run("alice", []string{n.GRPC}, "relay1", "tls", "revoked")
		errtest.Must(t, n.Kill())
	}
	errtest.Must(t, r.Start(clitest.Deadline(t, 2*time.Minute)))
	r.requireRefused(r.doors(r.Nodes, revoked...))
	r.requireRenewalsWork()
	var logs string
	for _, n := range r.Nodes {
		log, err := n.Log()
		errtest.Must(t, err)
		logs += log
	}
	if !slices.ContainsFunc(strings.Split(logs, "\n"), func(line string) bool {
		return strings.Contains(line, "revoke certificate") && strings.Contains(line, "relay/relay1") && strings.Contains(line, "alice")
	}) {
		t.Error("no audit log says that alice has revoked relay/relay1")
	}
}

// requireRenewalsWork renews after a revocation and before one, takes one back, and lets an operator revoke the own certificate.
func (r *revoking) requireRenewalsWork() {
	r.t.Helper()
	r.issue("operator", "operator1", "--renew")
	r.run("operator1", r.GRPC(), "reader1", "tls", "revoked")
	r.copyFiles("operator1", "former")
	_, said, _ := clitest.Run(r.t, "tls", "operator", "operator1", "--renew", "--dir", r.dir)
	if want := "leasehold tls revoke --before " + filepath.Join(r.dir, "operator1.pem"); !strings.Contains(said, want) {
		r.t.Errorf("--renew does not say %q: %s", want, said)
	}
	r.run("operator1", r.GRPC(), "revoked the certificates", "tls", "revoke", "--before", r.path("operator1.pem"))
	r.requireRefused(r.doors(r.Nodes, "former"))
	r.run("operator1", r.GRPC(), "add --yes", "tls", "revoke", "operator1")
	r.unrevoke(r.GRPC(), r.path("feeder1.pem"))
	r.run("feeder1", r.GRPC(), "only an operator may revoke", "tls", "revoke", "alice")
	r.run("operator1", r.GRPC(), "certificate", "tls", "revoke", "operator1", "--yes") // or it is refused, if an election cut the answer off
	r.run("alice", r.GRPC(), "revoked the certificates", "tls", "revoke", "operator1")
	r.requireRefused(r.doors(r.Nodes, "operator1"))
}

// TestRevokedNode shuts out a member, and takes that back while another is away. That one then has a list that refuses the leader.
func TestRevokedNode(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	r := newRevoking(t)
	ctx := clitest.Deadline(t, 5*time.Minute)
	first, second, third := r.Nodes[0], r.Nodes[1], r.Nodes[2]
	staying := []string{second.GRPC, third.GRPC}
	r.run("alice", r.GRPC(), "leader is node1", "transfer-leadership", "node1")
	r.run("alice", r.GRPC(), "this shuts out node1", "tls", "revoke", r.path("node1.pem"))
	r.requireRefused(r.doors(r.Nodes[1:], "node1"))
	ready := func(n *localcluster.Node) bool {
		status, _ := httpGet(ctx, n, "/readyz")
		return status == 200
	}
	clitest.Until(t, ctx, "node1 is not ready", func() bool { return !ready(first) })
	r.run("alice", []string{first.GRPC}, "node1 is shut out", "find", "2001:db8::1")
	r.run("alice", []string{first.GRPC}, "This is the list of node1", "tls", "revoked")
	r.run("alice", r.GRPC(), "revoked the certificates", "tls", "revoke", "operator/bob")
	r.run("alice", r.GRPC(), "bob", "tls", "revoked")
	r.unrevoke(r.GRPC(), "operator/bob")
	r.run("alice", r.GRPC(), "The certificate of node1 is revoked", "status")
	r.run("alice", staying, "the quorum needs node2", "tls", "revoke", "node/node2")

	// With a new certificate node1 returns, so that the others have a quorum without node3.
	install := func(from string) {
		for _, ending := range []string{".pem", ".key"} {
			errtest.Must(t, os.Rename(r.path(from+ending), r.path("node1"+ending)))
		}
		errtest.Must(t, first.Kill())
		errtest.Must(t, first.Start())
	}
	r.copyFiles("node1", "old")
	r.issue("node", "node1", "--out", "new")
	install("new")
	errtest.Must(t, r.AwaitReady(ctx))
	errtest.Must(t, third.Kill())
	r.unrevoke(r.GRPC()[:2], r.path("old.pem"))
	install("old")
	errtest.Must(t, first.AwaitReady(ctx))
	r.run("alice", r.GRPC()[:2], "leader is node1", "transfer-leadership", "node1")
	errtest.Must(t, third.Start())
	errtest.Must(t, r.AwaitReady(ctx))
	r.run("alice", []string{third.GRPC}, "no certificate is revoked", "tls", "revoked")
}

// copyFiles copies a certificate and its key.
func (r *revoking) copyFiles(from, to string) {
	for _, ending := range []string{".pem", ".key"} {
		b, err := os.ReadFile(r.path(from + ending))
		errtest.Must(r.t, errors.Join(err, os.WriteFile(r.path(to+ending), b, 0o600)))
	}
}

// TestRevocationIsRemembered: a node learns that it is revoked only from the refusals of the others. It must not forget that when they are gone.
func TestRevocationIsRemembered(t *testing.T) {
	slowtest.Skip(t)
	t.Parallel()
	r := newRevoking(t)
	ctx := clitest.Deadline(t, 5*time.Minute)
	others, third := r.Nodes[:2], r.Nodes[2]
	hasNote := func() bool {
		_, err := os.Stat(filepath.Join(third.DataDir(), "revoked.txt"))
		return err == nil
	}
	// restartAlone returns what the node says when it has found that it is alone. A new process has seen no refusal.
	restartAlone := func(kind string) (says string) {
		for _, n := range r.Nodes {
			errtest.Must(t, n.Kill())
		}
		errtest.Must(t, third.Start())
		clitest.Until(t, ctx, "node3 is isolated and "+kind, func() bool {
			_, says = httpGet(ctx, third, "/readyz")
			return strings.Contains(says, "isolated:") && strings.Contains(says, kind+":")
		})
		return says
	}
	errtest.Must(t, third.Kill())
	r.run("alice", r.GRPC()[:2], "this shuts out node3", "tls", "revoke", r.path("node3.pem"), "--yes")
	errtest.Must(t, third.Start())
	clitest.Until(t, ctx, "node3 notes that it is revoked", hasNote)
	if says := restartAlone("revoked"); strings.Contains(says, "partial:") {
		t.Errorf("the revoked node says: %s", says)
	}
	r.run("alice", []string{third.GRPC}, "node3 gives no partial answers: its certificate is revoked", "doctor", "--json")

	for _, n := range others {
		errtest.Must(t, n.Start())
	}
	r.unrevoke(r.GRPC()[:2], r.path("node3.pem"))
	errtest.Must(t, r.AwaitReady(ctx))
	clitest.Until(t, ctx, "the note is gone", func() bool { return !hasNote() })
	restartAlone("partial")
}
