package starttls

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"

	"github.com/leasehold/leasehold/internal/certificate"
	"github.com/leasehold/leasehold/internal/keyfile"
)

// ClientFiles names the PEM files for a requestor's side of TLS.
type ClientFiles struct {
	Certificate string // file with the requestor's certificate, followed by any intermediate certificates
	Key         string // file with the certificate's private key
	CA          string // file with the CA certificates that verify servers; empty means the system's CAs
	ServerName  string // the name that a server's certificate must contain; empty means the host name or address that was dialed
}

// Client is the requestor's side of TLS. Create one with NewClient. It is safe for concurrent use.
type Client struct {
	files ClientFiles

	mu   sync.Mutex
	last *tls.Config // the configuration from the last successful read of the files
}

// NewClient reads a requestor's certificate files. A certificate and its key are required, because both sides of a connection present a
// certificate (RFC 7653 9.1). Each handshake reads the files again, so that renewed files are used without a restart.
func NewClient(files ClientFiles) (*Client, error) {
	if files.Certificate == "" || files.Key == "" {
		return nil, errors.New("TLS: a requestor needs a certificate and its key, because servers ask for it")
	}
	config, err := files.read()
	if err != nil {
		return nil, err
	}
	return &Client{files: files, last: config}, nil
}

// read makes the configuration of a requestor's TLS connections from the files.
func (f *ClientFiles) read() (*tls.Config, error) {
	pair, chain, err := keyfile.ReadPair(f.Certificate, f.Key)
	if err != nil {
		return nil, err
	}
	if !certificate.UsableFor(chain[0], x509.ExtKeyUsageClientAuth) {
		return nil, fmt.Errorf("TLS: %s: the certificate is not for requestors (extended key usage)", f.Certificate)
	}
	config := profile()
	config.Certificates = []tls.Certificate{pair}
	config.VerifyConnection = func(s tls.ConnectionState) error { return certificate.Strong(s.VerifiedChains) }
	if f.CA != "" {
		list, err := keyfile.ReadAuthorities(f.CA)
		if err != nil {
			return nil, err
		}
		config.RootCAs = certificate.Pool(list)
	}
	return config, nil
}

// current reads the files and returns their configuration. If that fails, for example because they are being rewritten, it returns the last
// good configuration and the error.
func (c *Client) current() (*tls.Config, error) {
	config, err := c.files.read()
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		c.last = config
	}
	return c.last.Clone(), err
}

// Handshake performs the client side of a TLS handshake on socket. The argument server is the address that was dialed, as host:port or
// host. If ctx ends first, the handshake fails and the socket is closed.
func (c *Client) Handshake(ctx context.Context, socket net.Conn, server string) (*tls.Conn, error) {
	config, unread := c.current()
	if config.ServerName = c.files.ServerName; config.ServerName == "" {
		config.ServerName = hostOf(server)
	}
	conn := tls.Client(socket, config)
	err := conn.HandshakeContext(ctx)
	switch {
	case err != nil && unread != nil:
		return nil, fmt.Errorf("TLS handshake with %s, with former files: %w; the present ones: %w", server, err, unread)
	case err != nil:
		return nil, fmt.Errorf("TLS handshake with %s: %w", server, err)
	}
	return conn, nil
}

// hostOf returns the name or address that a leasequery server's certificate must contain: server without port and zone.
func hostOf(server string) string {
	host, _, err := net.SplitHostPort(server)
	if err != nil {
		host = strings.Trim(server, "[]")
	}
	host, _, _ = strings.Cut(host, "%")
	return host
}
