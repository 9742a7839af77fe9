package cli

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"syscall"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/config"
)

// adviceCheckPort asks the user whether the port is the right one.
const adviceCheckPort = "is it a node's grpc.listen, normally port " + config.GRPCPort + "?"

// Advice for a failed connection to a node. gRPC keeps only the text of such an error, so code that needs the cause searches for these constants.
const (
	adviceUseTLS              = adviceCheckPort + " If it requires TLS, show it a certificate: --cluster-cert, --cluster-key and --cluster-ca (see leasehold help connecting), or tls in an agent's file"
	adviceCertificateRejected = "it does not take the certificate, and its log says why"
	adviceUseClearText        = "if it speaks clear text (cluster.tls.mode off), use no certificate: --cluster-cert ''"
	adviceNodeExpired         = "the node's certificate has ended; make a new one where the cluster's authority is: leasehold tls node NAME --renew"
	adviceOwnExpired          = "this certificate has ended; make a new one where the cluster's authority is: leasehold tls ROLE NAME --renew"
	adviceUnknownAuthority    = "its certificate is from none of the authorities in --cluster-ca: is it a node of this cluster?"
)

// RefusesCertificate reports whether a call has failed because the node rejects the command's certificate.
func RefusesCertificate(err error) bool {
	return err != nil && strings.Contains(err.Error(), adviceCertificateRejected)
}

// CertificateHasEnded reports whether a call has failed because the command's own certificate has expired.
func CertificateHasEnded(err error) bool {
	return err != nil && strings.Contains(err.Error(), adviceOwnExpired)
}

// closedAtOnceMessage begins the error about a node that closes a connection before it has sent anything.
const closedAtOnceMessage = "the node ended the connection at once"

// Transport returns the gRPC credentials for commands and agents: TLS if c is not nil, else clear text. If the node expects the other mode, the
// error of the connection has advice.
func Transport(c *mtls.Credentials) credentials.TransportCredentials {
	if c == nil {
		return transport{insecure.NewCredentials(), adviceUseTLS}
	}
	return transport{c.Transport(), adviceCertificateRejected}
}

type transport struct {
	credentials.TransportCredentials
	advice string // the advice for a node that closes the connection before it has sent anything
}

// ClientHandshake connects a command to a node.
func (t transport) ClientHandshake(ctx context.Context, authority string, socket net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := t.TransportCredentials.ClientHandshake(ctx, authority, socket)
	if err == nil {
		return &adviceConn{Conn: conn, advice: t.advice}, info, nil
	}
	_, noTLS := errors.AsType[tls.RecordHeaderError](err)
	_, unknown := errors.AsType[x509.UnknownAuthorityError](err)
	invalid, _ := errors.AsType[x509.CertificateInvalidError](err)
	switch {
	case noTLS || isClosedByNode(err):
		err = fmt.Errorf("%w: %s", err, adviceUseClearText)
	case invalid.Reason == x509.Expired:
		err = fmt.Errorf("%w: %s", err, adviceNodeExpired)
	case unknown:
		err = fmt.Errorf("%w: %s", err, adviceUnknownAuthority)
	}
	return nil, nil, err
}

// Clone returns t itself, because it is immutable.
func (t transport) Clone() credentials.TransportCredentials { return t }

// adviceConn is a connection that adds advice to the error if the node closes it before sending anything. A node rejects a certificate only
// after the handshake (RFC 8446 4.4.2.4), and a node that requires TLS closes a clear-text connection without a message.
type adviceConn struct {
	net.Conn
	advice   string
	received atomic.Bool
}

// Read reads from the node, and records that the node has sent something.
func (f *adviceConn) Read(b []byte) (int, error) {
	n, err := f.Conn.Read(b)
	if n > 0 && !f.received.Load() {
		f.received.Store(true)
	}
	return n, f.explain(err)
}

// Write writes to the node.
func (f *adviceConn) Write(b []byte) (int, error) {
	n, err := f.Conn.Write(b)
	return n, f.explain(err)
}

func (f *adviceConn) explain(err error) error {
	if err == nil || f.received.Load() || !isClosedByNode(err) {
		return err
	}
	if plain, ok := errors.AsType[syscall.Errno](err); ok {
		err = plain // omit the addresses: the caller prints them
	}
	advice := f.advice
	if strings.HasSuffix(err.Error(), "expired certificate") { // crypto/tls does not export the type of a received alert
		advice = adviceOwnExpired
	}
	return fmt.Errorf("%s (%w): %s", closedAtOnceMessage, err, advice)
}

// isClosedByNode reports whether the node, and not the command, has closed the connection.
func isClosedByNode(err error) bool {
	op, refused := errors.AsType[*net.OpError](err)
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) ||
		refused && op.Op == "remote error" // an alert of TLS
}

// stripGRPCPrefix returns the message of a connection error without the prefix and the quotes that gRPC has added. It is empty for other messages.
func stripGRPCPrefix(message string) string {
	for _, before := range []string{closedAtOnceMessage, grpcHandshakeFailed} {
		if i := strings.Index(message, before); i >= 0 {
			message = strings.TrimSuffix(message[i:], `"`)
			return strings.ReplaceAll(strings.TrimPrefix(message, grpcHandshakeFailed), `\"`, `"`)
		}
	}
	return ""
}
