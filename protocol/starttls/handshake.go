package starttls

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"

	"github.com/leasehold/leasehold/internal/certificate"
)

// Results of a TLS handshake, as they appear in metrics and logs.
const (
	HandshakeOK          = "ok"
	HandshakeTimeout     = "timeout"     // the handshake did not finish in time, or the server had to close the connection
	HandshakeCertificate = "certificate" // the requestor's certificate is not from a trusted CA, has expired, or is not a client certificate
	HandshakeRevoked     = "revoked"     // the requestor's certificate is revoked
	HandshakeStranger    = "stranger"    // the policy lists neither the source address nor any name in the certificate
	HandshakeInjected    = "injected"    // the requestor sent data before STARTTLS was answered
	HandshakeFailed      = "failed"      // any other failure, such as no certificate, an old TLS version, or data that is not TLS
)

// ErrStranger means that the policy lists none of the names in a requestor's certificate. The callback that is given to
// Credentials.Handshake returns it.
var ErrStranger = errors.New("no requestor in the policy matches the certificate")

// HandshakeError is the error of a failed TLS handshake on the server's side.
type HandshakeError struct {
	Result string // the kind of failure: one of the result constants, such as HandshakeTimeout
	Err    error  // the cause
}

// Error returns a message with the cause of the failed handshake.
func (e *HandshakeError) Error() string { return fmt.Sprintf("TLS handshake: %v", e.Err) }

// Unwrap returns the cause of the failed handshake.
func (e *HandshakeError) Unwrap() error { return e.Err }

// Handshake performs the server side of a TLS handshake on socket. The caller must set the socket's deadlines first. Handshake calls the
// callback "verify" with the names in the requestor's verified certificate (see certificate.Names). If the callback returns an error, such as
// ErrStranger, the handshake fails.
//
// Any error is a *HandshakeError. After an error the caller must send nothing more, because Handshake has already sent a TLS alert to the
// requestor.
func (c *Credentials) Handshake(socket net.Conn, verify func(names []string) error) (*Conn, error) {
	conn := &Conn{socket: socket, buffers: &c.buffers, direct: true}
	conn.tls = tls.Server(wire{conn}, c.config(verify))
	if err := conn.tls.Handshake(); err != nil {
		e := &HandshakeError{Result: handshakeResult(err), Err: err}
		c.Count(e.Result)
		return nil, e
	}
	conn.mu.Lock()
	conn.direct = false
	conn.mu.Unlock()
	c.Count(HandshakeOK)
	return conn, nil
}

// Count adds a handshake result to the metrics. Use it for a connection that failed before Handshake was called. The argument is one of the
// result constants, such as HandshakeTimeout.
func (c *Credentials) Count(result string) { c.metrics.handshakes.WithLabelValues(result).Inc() }

func handshakeResult(err error) string {
	_, invalid := errors.AsType[*tls.CertificateVerificationError](err)
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return HandshakeTimeout
	case errors.Is(err, ErrStranger):
		return HandshakeStranger
	case errors.Is(err, certificate.ErrRevoked):
		return HandshakeRevoked
	case invalid || errors.Is(err, certificate.ErrWeakKey):
		return HandshakeCertificate
	}
	return HandshakeFailed
}
