package requestor

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/leasehold/leasehold/internal/wording"
	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// readBuffer is the size of the read buffer: enough for the largest frame and the data that follows it.
const readBuffer = 128 << 10

// Conn is a requestor's TCP connection to one server. It runs only one query at a time. Most servers can answer several queries
// concurrently, but some servers lose queries that arrive together. A Conn is not safe for concurrent use.
type Conn struct {
	server string
	config Config
	heard  func() // called whenever data comes
	socket net.Conn
	frames *messages
	next   uint32 // transaction-id of the next query
	asked  uint32 // how many queries were sent
	out    []byte
	client Client
	broken bool
	until  time.Time // when the expected message must be complete; zero: each read has DataTimeout
}

// Dial connects to a server over TCP. See ServerAddress for the syntax of the server's address. If Config.TLS is set, the error may wrap
// ErrTLSRefused or ErrTLS.
func Dial(ctx context.Context, server string, config Config) (*Conn, error) {
	if config.Dial == nil {
		var err error
		if server, err = ServerAddress(server); err != nil {
			return nil, err
		}
	}
	return connect(ctx, server, config.withDefaults(), func() {})
}

// connect connects to a server over TCP; heard is called whenever data comes.
func connect(ctx context.Context, server string, config Config, heard func()) (*Conn, error) {
	socket, err := dial(ctx, server, config)
	if err != nil {
		return nil, err
	}
	if config.TLS != nil {
		if socket, err = StartTLS(ctx, socket, orElse(config.asked, server), config.TLS); err != nil {
			return nil, err
		}
	}
	c := &Conn{server: server, config: config, heard: heard, socket: socket, client: Client{tolerant: config.Tolerant}}
	c.frames = newMessages(c, make([]byte, readBuffer))
	var seed [4]byte
	rand.Read(seed[:]) // never fails
	c.next = uint32(seed[0])<<16 | uint32(seed[1])<<8 | uint32(seed[2])
	return c, nil
}

// Close closes the requestor's connection to a server.
func (c *Conn) Close() error {
	c.broken = true
	if err := c.socket.Close(); err != nil {
		return fmt.Errorf("close connection to %s: %w", c.server, err)
	}
	return nil
}

// timedReader sets a deadline for each read, so that a server that sends nothing for DataTimeout causes an error.
type timedReader struct{ conn *Conn }

func (r timedReader) Read(p []byte) (int, error) {
	c := r.conn
	until := c.until
	if until.IsZero() {
		until = time.Now().Add(c.config.DataTimeout)
	}
	if err := c.socket.SetReadDeadline(until); err != nil {
		return 0, err
	}
	n, err := c.socket.Read(p)
	if n > 0 {
		c.heard()
	}
	return n, err
}

// Query sends the query q. It calls the callback (the argument "each") for every client in the answer, as soon as the client arrives. The
// Client is valid only during the call. If the callback returns an error, Query stops and returns that error. Query returns nil if the
// answer was complete, even if it was empty.
//
// Any other error is a *StatusError, or wraps ErrIncomplete, ErrStalled, ErrTLS, ErrProtocol, ErrQuery, ErrBroken or the context's error.
// The connection stays usable only after a *StatusError or ErrQuery.
func (c *Conn) Query(ctx context.Context, q Query, each func(*Client) error) error {
	a, err := c.ask(ctx, q)
	if err != nil {
		return err
	}
	return a.run(ctx, func(_ []byte, client *Client) error { return each(client) })
}

// ask sends a query to the server.
func (c *Conn) ask(ctx context.Context, q Query) (*exchange, error) {
	if c.broken {
		return nil, fmt.Errorf("query to %s: %w", c.server, ErrBroken)
	}
	id := c.transactionID()
	m, err := q.message(id, c.config.ClientID)
	if err != nil {
		return nil, err
	}
	if err := c.send(ctx, m); err != nil {
		return nil, err
	}
	return &exchange{conn: c, id: id}, nil
}

// transactionID returns a transaction-id that no other query of the requestor on the connection has.
func (c *Conn) transactionID() dhcpv6.TransactionID {
	c.next++
	c.asked++
	return c.last()
}

// last returns the transaction-id of the latest query of the requestor on the connection.
func (c *Conn) last() dhcpv6.TransactionID {
	id := c.next - 1
	return dhcpv6.TransactionID{byte(id >> 16), byte(id >> 8), byte(id)}
}

// earlier reports whether id belongs to an earlier query of the requestor on the connection.
func (c *Conn) earlier(id dhcpv6.TransactionID) bool {
	ago := (c.next - 1 - (uint32(id[0])<<16 | uint32(id[1])<<8 | uint32(id[2]))) & 0xffffff
	return ago > 0 && ago < c.asked
}

// send sends the server a message within DataTimeout (RFC 5460 6.2, RFC 7653 8.3).
func (c *Conn) send(ctx context.Context, m dhcpv6.Message) (err error) {
	if c.out, err = dhcpv6.AppendFrame(c.out[:0], m); err != nil {
		return fmt.Errorf("%w: %w", ErrQuery, err)
	}
	stop := c.interruptible(ctx)
	defer stop()
	if err := c.socket.SetWriteDeadline(time.Now().Add(c.config.DataTimeout)); err != nil {
		return c.broke(ctx, err)
	}
	if _, err := c.socket.Write(c.out); err != nil {
		return c.broke(ctx, err)
	}
	return nil
}

// interruptible closes the socket when ctx ends, to interrupt a blocked read or write.
func (c *Conn) interruptible(ctx context.Context) (stop func()) {
	f := context.AfterFunc(ctx, func() {
		// Ignore the error of Close: the context's error is reported.
		_ = c.socket.Close()
	})
	return func() { f() }
}

// broke marks the connection as unusable, and wraps err in the matching error of this package.
func (c *Conn) broke(ctx context.Context, err error) error {
	c.broken = true
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("query to %s: %w", c.server, ctx.Err())
	case refusedByAlert(err):
		return fmt.Errorf("query to %s: %w: %w", c.server, ErrTLS, err)
	case errors.Is(err, os.ErrDeadlineExceeded) && !c.until.IsZero():
		return fmt.Errorf("query to %s: %w: %w for %v", c.server, ErrUnanswered, ErrStalled, c.config.FirstAnswer)
	case errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("query to %s: %w for %v (BULK_LQ_DATA_TIMEOUT)", c.server, ErrStalled, c.config.DataTimeout)
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Errorf("query to %s: %w: the server closed the connection", c.server, ErrIncomplete)
	case errors.Is(err, dhcpv6.ErrShortFrame):
		return fmt.Errorf("query to %s: %w: %w", c.server, ErrProtocol, err)
	case errors.Is(err, ErrProtocol):
		return fmt.Errorf("query to %s: %w", c.server, err)
	}
	return fmt.Errorf("query to %s: %w: %w", c.server, ErrIncomplete, err)
}

// TCP keepalive settings. A requestor only receives, so without probes it would never notice that its server is gone. With a probe every
// second, it notices at once when the address has moved, because the new host resets the connection. If no host answers, the connection
// ends after TCP_USER_TIMEOUT, or after keepAliveCount probes on systems without that option.
const (
	keepAliveIdle     = time.Second
	keepAliveInterval = time.Second
	keepAliveCount    = 4
)

// Dialer returns a net.Dialer with the Config's dial timeout, receive buffer and TCP_USER_TIMEOUT, and with TCP keepalive enabled.
func (c Config) Dialer() net.Dialer {
	c = c.withDefaults()
	return net.Dialer{
		Timeout: c.DialTimeout,
		KeepAliveConfig: net.KeepAliveConfig{
			Enable: true, Idle: keepAliveIdle, Interval: keepAliveInterval, Count: keepAliveCount,
		},
		ControlContext: control(c),
	}
}

// dial makes the connection to a server that config describes.
func dial(ctx context.Context, server string, config Config) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, config.DialTimeout)
	defer cancel()
	if config.Dial != nil {
		return config.Dial(ctx, server)
	}
	d := config.Dialer()
	socket, err := d.DialContext(ctx, "tcp", server)
	if err != nil {
		return nil, fmt.Errorf(wording.ConnectTo+"%s: %w", server, err)
	}
	return socket, nil
}
