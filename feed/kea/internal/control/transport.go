package control

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/leasehold/leasehold/internal/keyfile"
)

// idleConnection is how long a connection is kept for the next command. Kea closes one after 30 s.
const idleConnection = 20 * time.Second

// httpTransport asks over HTTP or HTTPS.
type httpTransport struct {
	config    ControlConfig
	transport *http.Transport
}

func newHTTPTransport(config ControlConfig) *httpTransport {
	h := &httpTransport{config: config}
	identity := &TLSFiles{Config: config}
	dialer := &net.Dialer{}
	h.transport = &http.Transport{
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
	}
	return h
}

func (h *httpTransport) close() { h.transport.CloseIdleConnections() }

func (h *httpTransport) carry(ctx context.Context, command []byte) (a Answer, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, h.config.URL, bytes.NewReader(command))
	if err != nil {
		return Answer{}, err
	}
	request.Header.Set("Content-Type", "application/json")
	// Every command that is asked only reads: one that meets a connection that Kea is closing may go out again on another. Without a
	// value the header is not sent.
	request.Header["X-Idempotency-Key"] = nil
	if h.config.User != "" {
		password, err := h.password()
		if err != nil {
			return Answer{}, err
		}
		request.SetBasicAuth(h.config.User, password)
	}
	response, err := h.transport.RoundTrip(request) // a redirect is no answer of Kea's
	if err != nil {
		return Answer{}, ended(ctx, err)
	}
	defer func() { err = errors.Join(err, response.Body.Close()) }()
	a.Status = response.StatusCode
	if date, err := http.ParseTime(response.Header.Get("Date")); err == nil {
		a.date = date
	}
	if a.Body, err = ReadAll(response.Body, h.config.Longest); errors.Is(err, io.ErrUnexpectedEOF) && a.Status != http.StatusOK {
		err = nil // the status says it all
	}
	return a, ended(ctx, err)
}

func (h *httpTransport) password() (string, error) {
	if h.config.PasswordFile == "" {
		return h.config.Password, nil
	}
	return keyfile.ReadPassword(h.config.PasswordFile)
}

// ErrReplyTooLong is why an answer is not taken.
var ErrReplyTooLong = fmt.Errorf("%w: too long", ErrReply)

// unixTransport asks over Kea's unix socket: a connection a command, which Kea closes behind its answer.
type unixTransport struct {
	path    string
	longest int // octets of an answer
}

func (u *unixTransport) close() {}

func (u *unixTransport) carry(ctx context.Context, command []byte) (a Answer, err error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", u.path)
	if err != nil {
		return Answer{}, err
	}
	defer func() { err = errors.Join(err, conn.Close()) }()
	stop := context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) }) // its error shows in the read
	defer stop()
	if _, err := conn.Write(command); err != nil {
		return Answer{}, ended(ctx, err)
	}
	body, err := ReadAll(conn, u.longest)
	return Answer{Body: body}, ended(ctx, err)
}

// ended is why a command to Kea failed: the end of ctx where that is the reason, else err.
func ended(ctx context.Context, err error) error {
	if err != nil && ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

// ReadAll reads an answer of Kea, of bounded length, to its end. Nothing at all is io.ErrUnexpectedEOF.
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
