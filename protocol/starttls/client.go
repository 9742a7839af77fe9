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

// ClientFiles are the files for a requestor's side of TLS, all in PEM.
type ClientFiles struct {
	Certificate string // the requestor's certificate, then what leads from it to its root
	Key         string // its private key
	CA          string // the authorities whose certificates servers must show; empty: those of the system
	ServerName  string // the name that they must bear; empty: the host that was asked, by name or address
}

// Client is the requestor's side of TLS. Any number of goroutines may use it. Make one with NewClient.
type Client struct {
	files ClientFiles

	mu   sync.Mutex
	last *tls.Config // of the files when they could be used last
}

// NewClient reads a requestor's certificate files. The requestor's own certificate is required, because both sides of a connection show one
// (RFC 7653 9.1). Each handshake reads the files again, so that renewed ones are used without a restart.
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

// current returns the configuration that the files have now or, with an error, the last that could be used: they may just be written.
func (c *Client) current() (*tls.Config, error) {
	config, err := c.files.read()
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		c.last = config
	}
	return c.last.Clone(), err
}

// Handshake does the requestor's side of a TLS handshake on socket. server is the server that was asked for, as host:port or host. When ctx
// ends, the handshake fails and the socket is closed.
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
