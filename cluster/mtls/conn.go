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
)

// Port is one of the cluster's own ports.
type Port string

// The ports.
const (
	Raft   Port = "raft"
	GRPC   Port = "grpc"
	Gossip Port = "gossip" // has no TLS but keys of its own; only counted here
	HTTP   Port = "http"   // /livez and /readyz are for everybody, so it takes clear text and no certificate in every mode
)

// firstOfTLS is the first octet of every TLS connection: the type of a handshake record. Raft's connections begin with L, HTTP's with a
// letter.
const firstOfTLS = 0x16

// ErrClear says that a peer speaks clear text where TLS is required.
var ErrClear = errors.New("TLS is required here, and the peer speaks clear text; give it a certificate of the cluster")

// Conn is a connection on one of the cluster's ports, with TLS or in clear text. The handshake runs within the first Read or Write, so
// that a listener never waits for one.
type Conn struct {
	net.Conn
	credentials *Credentials
	port        Port
	addr        string // what was dialled; empty for an accepted connection

	once     sync.Once
	err      error               // of the handshake
	stream   io.ReadWriter       // what is read and written after it
	peer     []*x509.Certificate // nil in clear text, and where a peer shows none
	identity Identity            // of the peer; the zero one where it has no role
	secure   bool                // it was dialled with TLS
	heard    bool                // something was read; the reader's
}

// Server makes a connection with mutual TLS of a socket that a port of the cluster accepted.
func (c *Credentials) Server(socket net.Conn, port Port) *Conn {
	return &Conn{Conn: socket, credentials: c, port: port}
}

// Client makes a connection to a node that was dialled as addr, host:port. It begins with TLS or in clear text as the mode
// says; while both are allowed, a peer that ended the last one unheard is tried the other way.
func (c *Credentials) Client(socket net.Conn, port Port, addr string) *Conn {
	return &Conn{Conn: socket, credentials: c, port: port, addr: addr}
}

// Handshake finds out who the peer is, until ctx ends. Further calls return what the first one did.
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

// identifyPeer finds the role of a peer.
func (c *Conn) identifyPeer(chains [][]*x509.Certificate) error {
	if len(c.peer) == 0 {
		return nil // over HTTP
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
		return fmt.Errorf("TLS handshake with node %s: %w", c.addr, err)
	}
	c.stream, c.peer = s, s.ConnectionState().PeerCertificates
	return nil
}

// Read reads what the peer says, after the handshake.
func (c *Conn) Read(b []byte) (int, error) {
	if err := c.Handshake(context.Background()); err != nil {
		return 0, err
	}
	n, err := c.stream.Read(b)
	switch {
	case n > 0:
		c.heard = true
	case err != nil && !c.heard && c.addr != "" && !isTimeout(err):
		c.credentials.failed(c, err) // a node that refuses the certificate says so only now (RFC 8446 4.4.2.4), or clear text altogether
	}
	return n, err
}

// Write sends to the peer, after the handshake.
func (c *Conn) Write(b []byte) (int, error) {
	if err := c.Handshake(context.Background()); err != nil {
		return 0, err
	}
	return c.stream.Write(b)
}

// Close ends the connection between nodes at once. Raft, gRPC and HTTP know where their messages end, so nothing is lost
// without TLS's own goodbye, for which a peer that does not read might be waited for.
func (c *Conn) Close() error {
	c.credentials.open.remove(c)
	return c.Conn.Close()
}

// NetConn returns the socket below TLS.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// Identity returns who the peer is. ok is false in clear text, and where a peer over HTTP shows no certificate or one without a role.
func (c *Conn) Identity() (i Identity, ok bool) { return c.identity, c.identity.Role != "" }

// PeerCertificate returns the certificate that the peer has shown; nil if none.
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

// Read reads the octets again that told TLS from clear text, then the socket.
func (r *replay) Read(b []byte) (int, error) {
	if len(r.first) == 0 || len(b) == 0 {
		return r.Conn.Read(b)
	}
	n := copy(b, r.first)
	r.first = r.first[n:]
	return n, nil
}
