package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"
)

// stallTimeout is how long a peer may pause in the middle of a message. Raft reads a snapshot without a deadline, on the
// goroutine that also votes and appends. TCP keepalive detects a sender whose host is gone, but not one whose process hangs.
const stallTimeout = 20 * time.Second

// ErrStalled means that a peer stopped sending in the middle of a message. The connection's error wraps ErrStalled.
var ErrStalled = errors.New("peer stalled in the middle of a message")

// conn is an accepted connection. It counts towards MaxConns until it is closed, and fails when a message stalls. One goroutine
// of Raft uses it: it reads a message, possibly followed by a snapshot, and then writes the answer.
type conn struct {
	net.Conn          // with TLS or in clear text
	socket   net.Conn // the underlying TCP connection
	layer    *Layer
	stall    time.Duration
	message  bool  // a message has begun and is not answered yet
	stalled  error // set after a timeout; every later Read returns it

	ofRaft bool            // it carries Raft's messages, not probes or requests for read indexes
	open   context.Context // ends with Close
	end    context.CancelFunc
}

// SenderGone returns a channel that is closed when the connection that has brought the latest Raft message has ended. At a follower
// that is a connection of its leader, and ends with the leader's process. Before the first message the channel is nil.
func (t *Transport) SenderGone() <-chan struct{} {
	if c := t.layer.latest.Load(); c != nil {
		return c.open.Done()
	}
	return nil
}

// Read reads a Raft message. It waits without limit for a message to begin, and returns ErrStalled if the peer then pauses too
// long.
func (c *conn) Read(b []byte) (int, error) {
	if c.stalled != nil {
		return 0, c.stalled
	}
	var deadline time.Time
	if c.message {
		deadline = time.Now().Add(c.stall)
	}
	if err := c.Conn.SetReadDeadline(deadline); err != nil {
		return 0, err
	}
	n, err := c.Conn.Read(b)
	if c.ofRaft && n > 0 {
		c.layer.latest.Store(c)
	}
	c.message = c.message || n > 0
	if errors.Is(err, os.ErrDeadlineExceeded) {
		c.stalled = fmt.Errorf("%w: %s sent nothing for %v: %w", ErrStalled, c.RemoteAddr(), c.stall, err)
		err = c.stalled
	}
	return n, err
}

// Write sends an answer to the peer. The answer completes the message, so the next Read has no deadline.
func (c *conn) Write(b []byte) (int, error) {
	c.message = false
	return c.Conn.Write(b)
}

// Close closes the connection, which then does not count towards MaxConns.
func (c *conn) Close() error {
	c.end()
	c.layer.mu.Lock()
	delete(c.layer.open, c.socket)
	c.layer.mu.Unlock()
	return c.Conn.Close()
}
