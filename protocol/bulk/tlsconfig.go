package bulk

import (
	"time"

	"github.com/leasehold/leasehold/protocol/starttls"
)

// DefaultMaxStrangers is the default of TLS.MaxStrangers, the limit of connections from unknown source addresses.
const DefaultMaxStrangers = 16

// maxSendBufferTLS is the largest Config.SendBuffer with TLS, so that a connection needs at most 256 KiB: besides this buffer and the input
// there is data that TLS has encrypted, and data that it has not decrypted yet.
const maxSendBufferTLS = 32 << 10

// TLS holds the server's settings for STARTTLS (RFC 7653 9.1). The zero value refuses STARTTLS.
type TLS struct {
	Mode starttls.Mode
	// Credentials holds the server's certificate and the CAs that it trusts. It may be nil only if Mode is Off. The server does not call
	// Credentials.Run; the caller must do that.
	Credentials *starttls.Credentials
	// HandshakeTimeout limits the time from STARTTLS to the end of the handshake. For an unknown source address, the time counts from the start
	// of the connection. Zero or less means 10 s.
	HandshakeTimeout time.Duration
	// MaxStrangers limits the open connections from source addresses that are not in the policy. Such a connection counts only toward this
	// limit, until its TLS certificate identifies a requestor. Zero means 16. A negative value allows no such connections: then even a
	// requestor with a certificate must connect from an address in the policy.
	MaxStrangers int
}

// withDefaults returns the TLS settings of the TCP server with their defaults.
func (t TLS) withDefaults() TLS {
	t.HandshakeTimeout = orDefault(t.HandshakeTimeout, starttls.DefaultHandshakeTimeout)
	switch {
	case t.Mode == starttls.Off || t.MaxStrangers < 0:
		t.MaxStrangers = 0
	case t.MaxStrangers == 0:
		t.MaxStrangers = DefaultMaxStrangers
	}
	return t
}
