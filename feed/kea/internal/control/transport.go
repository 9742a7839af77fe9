package control

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/leasehold/leasehold/internal/host"
	"github.com/leasehold/leasehold/internal/keyfile"
)

// idleConnection is how long a connection is kept for the next command. Kea closes one after 30 s.
const idleConnection = 20 * time.Second

type httpTransport struct {
	config    ControlConfig
	transport *http.Transport
}

func newHTTPTransport(config ControlConfig) *httpTransport {
	identity, dialer := &TLSFiles{Config: config}, &net.Dialer{}
	return &httpTransport{config: config, transport: &http.Transport{
		DialContext: dialer.DialContext,
		DialTLSContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			host, _, err := net.SplitHostPort(address)
			if err != nil {
				return nil, err
			}
			tlsConfig, err := identity.Load(host)
			if err != nil {
				return nil, err
			}
			return (&tls.Dialer{NetDialer: dialer, Config: tlsConfig}).DialContext(ctx, network, address)
		},
		MaxIdleConns: 2, IdleConnTimeout: idleConnection, DisableCompression: true, MaxResponseHeaderBytes: 64 << 10,
	}}
}

func (h *httpTransport) closeIdle() { h.transport.CloseIdleConnections() }

func (h *httpTransport) roundTrip(ctx context.Context, command []byte) (a Answer, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, h.config.URL, bytes.NewReader(command))
	if err != nil {
		return Answer{}, err
	}
	request.Header.Set("Content-Type", "application/json")
	// All commands only read, so net/http may repeat one if Kea is just closing the connection. A header without a value is not sent.
	request.Header["X-Idempotency-Key"] = nil
	if h.config.User != "" {
		password := h.config.Password
		if h.config.PasswordFile != "" {
			if password, err = keyfile.ReadPassword(h.config.PasswordFile); err != nil {
				return Answer{}, err
			}
		}
		request.SetBasicAuth(h.config.User, password)
	}
	response, err := h.transport.RoundTrip(request) // not a Client: Kea sends no redirects
	if err != nil {
		return Answer{}, preferContextError(ctx, err)
	}
	defer func() { err = errors.Join(err, response.Body.Close()) }()
	a.Status = response.StatusCode
	if date, err := http.ParseTime(response.Header.Get("Date")); err == nil {
		a.date = date
	}
	if a.Body, err = ReadAll(response.Body, h.config.Longest); errors.Is(err, io.ErrUnexpectedEOF) && a.Status != http.StatusOK {
		err = nil // the status is enough
	}
	return a, preferContextError(ctx, err)
}

// ErrReplyTooLong is wrapped when an answer is longer than ControlConfig.Longest.
var ErrReplyTooLong = fmt.Errorf("%w: too long", ErrReply)

// unixTransport opens a connection for each command, because Kea closes it after the answer.
type unixTransport struct {
	host    *host.Host
	path    string
	longest int // the maximum length of an answer, in octets
}

func (u *unixTransport) closeIdle() {}

func (u *unixTransport) roundTrip(ctx context.Context, command []byte) (a Answer, err error) {
	conn, err := u.host.Dial(ctx, new(net.Dialer), "unix", u.path)
	if err != nil {
		return Answer{}, err
	}
	defer func() { err = errors.Join(err, conn.Close()) }()
	stop := context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) }) // its error shows in the read
	defer stop()
	if _, err := conn.Write(command); err != nil {
		return Answer{}, preferContextError(ctx, err)
	}
	body, err := ReadAll(conn, u.longest)
	return Answer{Body: body}, preferContextError(ctx, err)
}

// preferContextError returns ctx.Err() if err is not nil and ctx has ended. Otherwise it returns err.
func preferContextError(ctx context.Context, err error) error {
	if err != nil && ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

// ReadAll reads an answer of at most longest octets. An empty answer is io.ErrUnexpectedEOF.
func ReadAll(in io.Reader, longest int) ([]byte, error) {
	body, err := io.ReadAll(io.LimitReader(in, int64(longest)+1))
	switch {
	case err != nil:
		return nil, err
	case len(body) > longest:
		return nil, fmt.Errorf("%w: %d octets", ErrReplyTooLong, longest)
	case len(body) == 0:
		return nil, fmt.Errorf("closed without an answer: %w", io.ErrUnexpectedEOF)
	}
	return body, nil
}

// TLSFiles has the client's TLS files. They are read for each connection, so that renewed certificates are used without a restart. While they are
// invalid, for example during a write, the last valid contents are used.
type TLSFiles struct {
	Config ControlConfig

	mu   sync.Mutex
	last *tls.Config
}

// Load makes the configuration of a connection to Kea at host.
func (i *TLSFiles) Load(host string) (*tls.Config, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	fresh, err := i.read()
	switch {
	case err == nil:
		i.last = fresh
	case i.last == nil:
		return nil, err
	default:
		i.Config.Logger.Warn("cannot load TLS files for Kea; using the previous ones", "error", err)
	}
	c := i.last.Clone()
	c.ServerName = cmp.Or(i.Config.ServerName, host)
	return c, nil
}

func (i *TLSFiles) read() (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if i.Config.CA != "" {
		authorities, err := ReadAuthorities(i.Config.CA)
		if err != nil {
			return nil, fmt.Errorf("TLS: CA: %w", err)
		}
		c.RootCAs = authorities
	}
	if i.Config.Certificate != "" {
		pair, _, err := keyfile.ReadKeyPair(i.Config.Certificate, i.Config.Key)
		if err != nil {
			return nil, fmt.Errorf("TLS: certificate: %w", err)
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, nil
}

// ReadAuthorities reads the CA certificates of a PEM file. There must be at least one.
func ReadAuthorities(file string) (*x509.CertPool, error) {
	list, err := keyfile.ReadCertificates(file)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	for _, c := range list {
		pool.AddCert(c)
	}
	return pool, nil
}
