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
	HandshakeStranger    = "stranger"    // neither a name in the certificate nor the source address is in the policy
	HandshakeInjected    = "injected"    // the requestor sent data before STARTTLS was answered
	HandshakeFailed      = "failed"      // any other failure, such as no certificate, an old TLS version, or data that is not TLS
)

// ErrStranger is the error that the verify callback of Credentials.Handshake returns if the policy has none of the certificate's names.
var ErrStranger = errors.New("no requestor in the policy matches the certificate")

// HandshakeError is the error of a failed TLS handshake on the server's side.
type HandshakeError struct {
	Result string // one of the Handshake constants
	Err    error  // the cause
}

// Error returns a message with the cause of the failed handshake.
func (e *HandshakeError) Error() string { return fmt.Sprintf("TLS handshake: %v", e.Err) }

// Unwrap returns the cause of the failed handshake.
func (e *HandshakeError) Unwrap() error { return e.Err }

// Handshake performs the server side of a TLS handshake on socket. The caller must set the socket's deadlines first. verify is called with
// the names in the requestor's verified certificate (see Names). If verify returns an error, such as ErrStranger, the handshake fails.
//
// Any error is a *HandshakeError. The requestor has then already been sent an alert, and the caller must send nothing more.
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

// Count adds a handshake result to the metrics. Use it for a connection that failed before Handshake was called. result is one of the
// Handshake constants.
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
