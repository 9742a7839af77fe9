package mtls

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"

	"github.com/leasehold/leasehold/internal/certificate"
	"github.com/leasehold/leasehold/internal/wording"
)

// Port names one of a node's ports for cluster traffic, as opposed to the ports that relays use.
type Port string

// The values of Port. They also appear in logs and as the metric label "port".
const (
	Raft   Port = "raft"
	GRPC   Port = "grpc"
	Gossip Port = "gossip" // uses shared keys instead of TLS; this package only counts its clear-text traffic
	HTTP   Port = "http"   // accepts clear text and clients without a certificate in every mode, because /livez and /readyz are public
)

// firstOfTLS is the first octet of every TLS connection: the type of a handshake record. Raft's connections begin with L, HTTP's with a
// letter.
const firstOfTLS = 0x16

// ErrClear is the handshake error for a peer that connects in clear text while TLS is required.
var ErrClear = errors.New("TLS is required here, and the peer speaks clear text; give it a certificate of the cluster")

// Conn is a connection on one of the cluster's ports, with TLS or in clear text. The handshake runs within the first Read or Write, so
// that a listener never waits for a handshake.
type Conn struct {
	net.Conn
	credentials *Credentials
	port        Port
	addr        string // the dialled address; empty for an accepted connection

	once     sync.Once
	err      error               // the result of the handshake
	stream   io.ReadWriter       // the TLS or clear-text stream, set by the handshake
	peer     []*x509.Certificate // the peer's certificate chain; nil in clear text, or if the peer sent none
	identity Identity            // the peer's identity; zero if the peer has no role
	secure   bool                // the connection was dialled with TLS
	heard    bool                // data has been received; only Read uses the field
}

// Server wraps a socket that was accepted on port. The handshake detects whether the peer uses TLS or clear text.
func (c *Credentials) Server(socket net.Conn, port Port) *Conn {
	return &Conn{Conn: socket, credentials: c, port: port}
}

// Client wraps a socket that was dialled to the node at addr (host:port). The mode decides between TLS and clear text. The modes Accept
// and Prefer have a fallback: if that node has recently refused TLS, Client uses clear text, and if it has recently refused clear text,
// Client uses TLS.
func (c *Credentials) Client(socket net.Conn, port Port, addr string) *Conn {
	return &Conn{Conn: socket, credentials: c, port: port, addr: addr}
}

// Handshake runs the TLS handshake, if the connection uses TLS, and identifies the peer. ctx cancels the TLS handshake. Later
// calls return the result of the first call.
func (c *Conn) Handshake(ctx context.Context) error {
	c.once.Do(func() {
		if c.addr == "" {
			c.err = c.accept(ctx)
		} else {
			c.err = c.dial(ctx)
		}
		if c.err == nil {
			c.credentials.open.add(c)
			c.err = c.credentials.checkRevoked(c.peer) // again: EndRevoked did not see the connection during its handshake
		}
		if c.err != nil {
			c.credentials.open.remove(c)
			c.credentials.failed(c, c.err)
		}
	})
	return c.err
}

// accept is the TLS handshake of a connection that was accepted.
func (c *Conn) accept(ctx context.Context) error {
	first := make([]byte, 1)
	if _, err := io.ReadFull(c.Conn, first); err != nil {
		return err
	}
	socket := &replay{Conn: c.Conn, first: first}
	if first[0] != firstOfTLS {
		if c.port != HTTP && c.credentials.Mode() == Required {
			return ErrClear
		}
		if c.port != HTTP {
			c.credentials.CountClear(c.port, c.RemoteAddr())
		}
		c.stream = socket
		return nil
	}
	s := tls.Server(socket, c.credentials.serverConfig(c.port))
	if err := s.HandshakeContext(ctx); err != nil {
		return err
	}
	c.stream, c.peer = s, s.ConnectionState().PeerCertificates
	return c.identifyPeer(s.ConnectionState().VerifiedChains)
}

// identifyPeer verifies the peer's certificate chain and determines its role.
func (c *Conn) identifyPeer(chains [][]*x509.Certificate) error {
	if len(c.peer) == 0 {
		return nil // only the HTTP port allows a peer without a certificate
	}
	if len(chains) == 0 { // not verified yet
		var err error
		if chains, err = c.credentials.verifyPeer(c.credentials.store.Current(), c.peer, x509.ExtKeyUsageClientAuth); err != nil {
			return err
		}
	}
	if err := c.credentials.checkChains(chains); err != nil {
		return err
	}
	r := c.credentials.rules.Load()
	i, ok, err := identify(c.peer[0], r.cluster, r.grants)
	switch {
	case err != nil:
		return err
	case !ok && c.port != HTTP:
		return fmt.Errorf("%w: the certificate of %v names none, and access grants it none", ErrRole, certificate.Names(c.peer[0]))
	case c.port == Raft && i.Role != Node:
		return fmt.Errorf("%w: Raft is for nodes, this is %s", ErrRole, i)
	}
	c.identity = i
	return nil
}

// dial is the TLS handshake of a connection that was dialled.
func (c *Conn) dial(ctx context.Context) error {
	if !c.credentials.fallbacks.useTLS(c.credentials.Mode(), c.addr) {
		c.stream = c.Conn
		return nil
	}
	c.secure = true
	s := tls.Client(c.Conn, c.credentials.clientConfig(c.port, c.addr))
	if err := s.HandshakeContext(ctx); err != nil {
		return fmt.Errorf(wording.HandshakeWithNode+"%s: %w", c.addr, err)
	}
	c.stream, c.peer = s, s.ConnectionState().PeerCertificates
	return nil
}

// Read runs the handshake if necessary, and then reads from the connection.
func (c *Conn) Read(b []byte) (int, error) {
	if err := c.Handshake(context.Background()); err != nil {
		return 0, err
	}
	n, err := c.stream.Read(b)
	switch {
	case n > 0:
		c.heard = true
	case err != nil && !c.heard && c.addr != "" && !isTimeout(err):
		c.credentials.dialled.noteRead(c.credentials.Certificate(), err)
		c.credentials.failed(c, err) // a node's refusal of the certificate (RFC 8446 4.4.2.4), or of clear text, shows only in the first read
	}
	return n, err
}

// Write runs the handshake if necessary, and then writes to the connection.
func (c *Conn) Write(b []byte) (int, error) {
	if err := c.Handshake(context.Background()); err != nil {
		return 0, err
	}
	return c.stream.Write(b)
}

// Close closes the socket immediately, without the TLS close_notify alert. Sending the alert could block if the peer does not read. The
// peer still detects truncated data, because Raft, gRPC and HTTP delimit their messages.
func (c *Conn) Close() error {
	c.credentials.open.remove(c)
	return c.Conn.Close()
}

// NetConn returns the socket below TLS.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// Identity returns the identity of the peer of an accepted connection. ok is false if the connection is in clear text. It is also false
// if an HTTP client sent no certificate or a certificate without a role.
func (c *Conn) Identity() (i Identity, ok bool) { return c.identity, c.identity.Role != "" }

// PeerCertificate returns the peer's certificate, or nil if the peer sent none.
func (c *Conn) PeerCertificate() *x509.Certificate {
	if len(c.peer) == 0 {
		return nil
	}
	return c.peer[0]
}

// Clear reports whether the connection is in clear text.
func (c *Conn) Clear() bool {
	_, secure := c.stream.(*tls.Conn)
	return !secure
}

func isTimeout(err error) bool {
	t, ok := errors.AsType[net.Error](err)
	return ok && t.Timeout()
}

// replay is a socket of which the first octet was read already.
type replay struct {
	net.Conn
	first []byte
}

// Read first returns the octet that was read to detect TLS, and then reads from the socket.
func (r *replay) Read(b []byte) (int, error) {
	if len(r.first) == 0 || len(b) == 0 {
		return r.Conn.Read(b)
	}
	n := copy(b, r.first)
	r.first = r.first[n:]
	return n, nil
}
