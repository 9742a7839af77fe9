package starttls

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"

	"github.com/leasehold/leasehold/internal/certificate"
)

// How a handshake ended, as metrics and logs name it.
const (
	HandshakeOK          = "ok"
	HandshakeTimeout     = "timeout"     // not complete in time, or the connection had to end
	HandshakeCertificate = "certificate" // the requestor's does not lead to an authority, has expired, or is not for clients
	HandshakeRevoked     = "revoked"     // the requestor's certificate is revoked
	HandshakeStranger    = "stranger"    // no name in it, and no source address, is in the policy
	HandshakeInjected    = "injected"    // octets had come before STARTTLS was answered
	HandshakeFailed      = "failed"      // anything else, such as no certificate, an old version, or what is no handshake at all
)

// ErrStranger is the error for verify to return when the policy has none of the names in a certificate.
var ErrStranger = errors.New("no requestor in the policy matches the certificate")

// HandshakeError says that a TLS handshake has failed.
type HandshakeError struct {
	Result string // one of the Handshake constants
	Err    error  // the cause
}

// Error says that the TLS handshake with a requestor has failed, and why.
func (e *HandshakeError) Error() string { return fmt.Sprintf("TLS handshake: %v", e.Err) }

// Unwrap returns why the TLS handshake with a requestor has failed.
func (e *HandshakeError) Unwrap() error { return e.Err }

// Handshake does the server's side of a TLS handshake on socket, whose deadlines the caller has set. verify gets the names in the
// requestor's verified certificate (Names); if it returns an error, which may wrap ErrStranger, the handshake fails. The error is a
// *HandshakeError; then the requestor has already got an alert, and nothing more may be sent.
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

// Count counts the result of a TLS handshake that was not even started, as one of the Handshake constants.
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
