package starttls

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
)

// Size limits of a Conn.
const (
	// sealAtOnce is how many octets are encrypted before they are given to the kernel: two records.
	sealAtOnce = 32 << 10
	// sealedBuffer has room for sealAtOnce octets after encryption, and for the messages that the reading side sends: answers to key updates,
	// and alerts.
	sealedBuffer = sealAtOnce + 4<<10
	// maxHandshake is how many octets a requestor's side of the handshake may have. crypto/tls would keep a certificate of 256 KiB.
	maxHandshake = 32 << 10
)

var (
	// ErrTruncated is returned when the peer closed the TCP connection without close_notify, so the received data may be incomplete
	// (RFC 8446 6.1).
	ErrTruncated = errors.New("TLS connection closed without close_notify")
	// ErrProtocol is returned when the received data is not valid TLS, or when the peer reports an error with a TLS alert.
	ErrProtocol = errors.New("invalid TLS data")

	errOverflow    = errors.New("the requestor causes more TLS messages than it reads")
	errLongHello   = errors.New("the handshake is too long")
	errNoHalfClose = errors.New("the sending side of the socket cannot be closed")
)

// Conn is the server side of a TLS connection. Unlike a *tls.Conn, it stays usable after a write deadline has expired: the next Write
// continues where the interrupted one stopped. So the caller may set deadlines on the socket at any time. To allow this, crypto/tls writes
// into a bounded buffer, and Write copies that buffer to the socket. One goroutine may read while another writes.
type Conn struct {
	socket  net.Conn
	tls     *tls.Conn
	buffers *sync.Pool

	waiting   int  // octets of Write that are encrypted but not completely sent; used by the writer only
	truncated bool // the socket ended; used by the reader only
	failed    bool // reading the socket failed; used by the reader only
	received  int  // octets received during the handshake; used by the reader only

	mu      sync.Mutex // crypto/tls writes from both sides: the reading one answers key updates
	direct  bool       // during the handshake data is sent at once
	sealed  *[]byte    // encrypted data for the socket; from buffers, nil when empty
	flushed int        // how many octets of sealed were written to the socket
}

// State returns the negotiated parameters of the TLS connection.
func (c *Conn) State() tls.ConnectionState { return c.tls.ConnectionState() }

// Read reads decrypted data from the requestor. It returns io.EOF after close_notify, and ErrTruncated if the socket ended without
// close_notify. For invalid TLS data the error wraps ErrProtocol. Other errors come from the socket. Read can be called again after a
// deadline has expired.
func (c *Conn) Read(p []byte) (int, error) {
	n, err := c.tls.Read(p)
	switch {
	case err == nil || c.failed || errors.Is(err, os.ErrDeadlineExceeded):
		return n, err
	case c.truncated:
		return n, ErrTruncated
	case errors.Is(err, io.EOF):
		return n, io.EOF
	}
	return n, fmt.Errorf("%w: %w", ErrProtocol, err)
}

// Write encrypts up to 32 KiB from the start of p, and writes the result to the socket. It returns n, the number of octets of p that were
// sent. n can be less than len(p) even without an error. If a deadline interrupts Write, no data is lost: call Write again with p[n:]. The
// caller may append more data to p[n:] before that call.
func (c *Conn) Write(p []byte) (n int, err error) {
	if c.waiting == 0 {
		if err := c.flush(); err != nil {
			return 0, err
		}
		if c.waiting, err = c.tls.Write(p[:min(len(p), sealAtOnce)]); err != nil {
			return 0, fmt.Errorf("encrypt: %w", err)
		}
	}
	if err := c.flush(); err != nil {
		return 0, err
	}
	n, c.waiting = c.waiting, 0
	return n, nil
}

// CloseWrite sends the remaining encrypted data and close_notify, and closes the sending side of the socket. Do not call Write afterwards.
// If a TLS alert is pending, the alert is the last message that the requestor receives.
func (c *Conn) CloseWrite() error {
	notified := c.tls.CloseWrite()
	if err := c.flush(); err != nil {
		return err
	}
	half, ok := c.socket.(halfCloser)
	switch {
	case !ok:
		return errNoHalfClose
	case notified != nil:
		return errors.Join(fmt.Errorf("close_notify: %w", notified), half.CloseWrite())
	}
	return half.CloseWrite()
}

// flush gives the encrypted data for the requestor to the kernel.
func (c *Conn) flush() error {
	for {
		p := c.unflushed()
		if len(p) == 0 {
			return nil
		}
		n, err := c.socket.Write(p) // without mu: data that comes meanwhile goes after p
		c.mu.Lock()
		c.flushed += n
		c.mu.Unlock()
		if err != nil {
			return err
		}
	}
}

// unflushed returns the encrypted data for the requestor that the kernel does not have yet. When there is none, it releases the buffer.
func (c *Conn) unflushed() []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sealed == nil {
		return nil
	}
	if p := (*c.sealed)[c.flushed:]; len(p) > 0 {
		return p
	}
	*c.sealed = (*c.sealed)[:0]
	c.buffers.Put(c.sealed)
	c.sealed, c.flushed = nil, 0
	return nil
}

// keep stores what crypto/tls writes for the requestor, after the data that the kernel does not have yet.
func (c *Conn) keep(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sealed == nil {
		var ok bool
		if c.sealed, ok = c.buffers.Get().(*[]byte); !ok {
			b := make([]byte, 0, sealedBuffer)
			c.sealed = &b
		}
	}
	if len(*c.sealed)+len(p) > cap(*c.sealed) {
		return 0, errOverflow
	}
	*c.sealed = append(*c.sealed, p...)
	return len(p), nil
}

// isDirect reports whether the TLS handshake with the requestor is still running.
func (c *Conn) isDirect() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.direct
}

// halfCloser is a connection that can close its sending side alone.
type halfCloser interface{ CloseWrite() error }

var _ halfCloser = (*net.TCPConn)(nil)
