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
	"github.com/leasehold/leasehold/cmd/leasehold/config"
)

// isGRPC asks the user whether the port is the right one.
const isGRPC = "is it a node's grpc.listen, normally port " + config.GRPCPort + "?"

// What it may mean that a connection to a node comes to nothing, and what to do.
const (
	wantsTLS   = isGRPC + " If it requires TLS, show it a certificate: --cluster-cert, --cluster-key and --cluster-ca (see leasehold --help), or tls in an agent's file"
	wantsOther = "it does not take the certificate, and its log says why"
	wantsClear = "if it speaks clear text (cluster.tls.mode off), use no certificate: --cluster-cert ''"
	isExpired  = "the node's certificate has ended; make a new one where the cluster's authority is: leasehold tls node NAME --renew"
	ownExpired = "this certificate has ended; make a new one where the cluster's authority is: leasehold tls ROLE NAME --renew"
	isOther    = "its certificate is from none of the authorities in --cluster-ca: is it a node of this cluster?"
)

// RefusesCertificate reports whether an error of a call says that a node does not take the command's certificate. gRPC keeps only its text.
func RefusesCertificate(err error) bool {
	return err != nil && strings.Contains(err.Error(), wantsOther)
}

// unheard begins what is said of a node that ends a connection before it has said anything.
const unheard = "the node ended the connection at once"

// Transport returns how commands and agents connect to nodes: by TLS alone with credentials, in clear text if they are nil. Where a node
// wants it otherwise, the error says what that may mean.
func Transport(c *mtls.Credentials) credentials.TransportCredentials {
	if c == nil {
		return transport{insecure.NewCredentials(), wantsTLS}
	}
	return transport{c.Transport(), wantsOther}
}

type transport struct {
	credentials.TransportCredentials
	means string // that the node ends the connection unheard
}

// ClientHandshake connects a command to a node.
func (t transport) ClientHandshake(ctx context.Context, authority string, socket net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := t.TransportCredentials.ClientHandshake(ctx, authority, socket)
	if err == nil {
		return &firstWord{Conn: conn, means: t.means}, info, nil
	}
	_, noTLS := errors.AsType[tls.RecordHeaderError](err)
	_, unknown := errors.AsType[x509.UnknownAuthorityError](err)
	invalid, _ := errors.AsType[x509.CertificateInvalidError](err)
	switch {
	case noTLS || ended(err):
		err = fmt.Errorf("%w: %s", err, wantsClear)
	case invalid.Reason == x509.Expired:
		err = fmt.Errorf("%w: %s", err, isExpired)
	case unknown:
		err = fmt.Errorf("%w: %s", err, isOther)
	}
	return nil, nil, err
}

// Clone returns a command's credentials themselves: they do not change by use.
func (t transport) Clone() credentials.TransportCredentials { return t }

// firstWord is a connection to a node that may end before the node has said anything. A node that does not take a certificate says so only
// after the handshake (RFC 8446 4.4.2.4), and one that requires TLS does not say so at all.
type firstWord struct {
	net.Conn
	means string
	heard atomic.Bool
}

// Read reads what the node says to the command.
func (f *firstWord) Read(b []byte) (int, error) {
	n, err := f.Conn.Read(b)
	if n > 0 && !f.heard.Load() {
		f.heard.Store(true)
	}
	return n, f.explain(err)
}

// Write sends to the node what the command says.
func (f *firstWord) Write(b []byte) (int, error) {
	n, err := f.Conn.Write(b)
	return n, f.explain(err)
}

func (f *firstWord) explain(err error) error {
	if err == nil || f.heard.Load() || !ended(err) {
		return err
	}
	if plain, ok := errors.AsType[syscall.Errno](err); ok {
		err = plain // without the addresses, which stand before it
	}
	means := f.means
	if strings.HasSuffix(err.Error(), "expired certificate") { // the alert has a type of crypto/tls alone
		means = ownExpired
	}
	return fmt.Errorf("%s (%w): %s", unheard, err, means)
}

// ended reports whether the node that a command asks has ended the connection, and not the command itself.
func ended(err error) bool {
	op, refused := errors.AsType[*net.OpError](err)
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) ||
		refused && op.Op == "remote error" // an alert of TLS
}

// withoutGRPC is an error of a command's connection as it was before gRPC wrapped and quoted it.
func withoutGRPC(message string) string {
	for _, before := range []string{unheard, "authentication handshake failed: "} {
		if i := strings.Index(message, before); i >= 0 {
			message = strings.TrimSuffix(message[i:], `"`)
			return strings.ReplaceAll(strings.TrimPrefix(message, "authentication handshake failed: "), `\"`, `"`)
		}
	}
	return ""
}
