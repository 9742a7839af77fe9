package requestor

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
	"github.com/leasehold/leasehold/protocol/starttls"
)

// Errors of TLS.
var (
	// ErrTLSRefused means that the server does not offer TLS (RFC 7653 8.2). The server answered STARTTLS with an error status, closed the
	// connection, or sent nothing. If it sent a status, the error also wraps a *StatusError.
	ErrTLSRefused = errors.New("server refuses TLS")
	// ErrTLS means that the TLS handshake failed: one side rejected the other's certificate, or they have no TLS version or cipher suite in
	// common. With TLS 1.3, the requestor notices a rejection by the server only when it tries to read the first answer.
	ErrTLS = errors.New("no TLS connection")
)

// maxReply is the longest REPLY to STARTTLS that is accepted, in octets: it has two identities and a status.
const maxReply = 1 << 10

// StartTLS sends STARTTLS and performs the TLS handshake (RFC 7653 8.2). The connection must be new, with no data sent yet. The argument
// server is host:port, and the server's certificate must contain this host. The error wraps ErrTLSRefused, ErrTLS, ErrProtocol or the
// context's error; after an error the socket is closed. Dial calls StartTLS itself if Config.TLS is set.
func StartTLS(ctx context.Context, socket net.Conn, server string, client *starttls.Client) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, starttls.DefaultHandshakeTimeout)
	defer cancel()
	secured, err := upgrade(ctx, socket, server, client)
	if err == nil {
		return secured, nil
	}
	// The error is returned; another one from Close would add nothing.
	_ = socket.Close()
	if why := context.Cause(ctx); why != nil && !errors.Is(why, context.DeadlineExceeded) {
		err = why
	}
	return nil, fmt.Errorf("STARTTLS with %s: %w", server, err)
}

func upgrade(ctx context.Context, socket net.Conn, server string, client *starttls.Client) (net.Conn, error) {
	stop := context.AfterFunc(ctx, func() {
		// A socket that is closed refuses the deadline, and every use of it fails anyway.
		_ = socket.SetDeadline(time.Unix(1, 0))
	})
	defer stop()
	if err := askForTLS(socket); err != nil {
		return nil, err
	}
	// In a handshake the server sends second, so data that is already here is not from it.
	if starttls.Pending(socket) {
		return nil, fmt.Errorf("%w: %w", ErrTLS, starttls.ErrInjected)
	}
	secured, err := client.Handshake(ctx, socket, server)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrTLS, err)
	}
	return secured, nil
}

// askForTLS sends the server STARTTLS and reads the REPLY, and not one octet more: the rest belongs to the handshake.
func askForTLS(socket net.Conn) error {
	m := dhcpv6.Message{Type: dhcpv6.MessageStartTLS} // without options (RFC 7653 6.2.2)
	rand.Read(m.TransactionID[:])                     // never fails
	frame, err := dhcpv6.AppendFrame(nil, m)
	if err != nil {
		return err
	}
	if _, err := socket.Write(frame); err != nil {
		return fmt.Errorf("%w: %w", ErrTLSRefused, err)
	}
	var reply [2 + maxReply]byte
	n := 2
	for done := 0; done < n; { // never read ahead
		if _, err := io.ReadFull(socket, reply[done:n]); err != nil {
			if errors.Is(err, os.ErrDeadlineExceeded) {
				err = fmt.Errorf("%w: %w", ErrUnanswered, err)
			}
			return fmt.Errorf("%w: no answer to STARTTLS: %w", ErrTLSRefused, err)
		}
		if done, n = n, 2+int(binary.BigEndian.Uint16(reply[:])); n > len(reply) {
			return fmt.Errorf("%w: the answer to STARTTLS has %d octets", ErrProtocol, n-2)
		}
	}
	return checkReply(reply[2:n], m.TransactionID)
}

// checkReply returns nil if the server allows the TLS handshake to begin.
func checkReply(frame []byte, id dhcpv6.TransactionID) error {
	m, err := dhcpv6.ParseMessage(frame)
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", ErrProtocol, err)
	case m.Type != dhcpv6.MessageReply:
		return fmt.Errorf("%w: %v is not an answer to STARTTLS", ErrProtocol, m.Type)
	case m.TransactionID != id:
		return fmt.Errorf("%w: %v has transaction-id %x, but the query has %x", ErrProtocol, m.Type, m.TransactionID, id)
	}
	err = errorStatus(m)
	if _, refused := errors.AsType[*StatusError](err); refused {
		return fmt.Errorf("%w: %w", ErrTLSRefused, err)
	}
	return err
}

func orElse(s, other string) string {
	if s == "" {
		return other
	}
	return s
}

// refusedByAlert reports whether err is a TLS alert from the server. crypto/tls has no type for it.
func refusedByAlert(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "remote error"
}
