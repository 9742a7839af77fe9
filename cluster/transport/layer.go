package transport

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/time/rate"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/internal/dnscache"
)

// MaxConns is the maximum number of incoming connections that a Layer keeps open. A cluster of n nodes needs about 7(n-1).
const MaxConns = 256

// maxUnread limits the incoming connections that have not sent their preamble yet, and so the file descriptors that other
// programs can occupy.
const maxUnread = 32

// dialTimeout limits one attempt to connect. Raft would wait for 10 s. A new attempt finds a returning peer sooner, because TCP
// retransmits at growing intervals.
const dialTimeout = 3 * time.Second

// Layer is a raft.StreamLayer: it accepts Raft connections on a listener that the caller provides, and dials other nodes.
type Layer struct {
	listener net.Listener
	address  address
	cluster  string
	id       string
	logger   *slog.Logger
	tls      *mtls.Credentials // nil: clear text
	names    *dnscache.Cache
	stall    time.Duration // how long a message may make no progress
	patience time.Duration // timeout for the answer to a read index request

	answerIndex atomic.Pointer[func(context.Context, IndexRequest) (IndexAnswer, error)]
	status      atomic.Pointer[func() Status]
	latest      atomic.Pointer[conn] // has brought the latest Raft message

	start   sync.Once
	running sync.WaitGroup
	ready   chan net.Conn // connections with a valid preamble
	done    chan struct{}

	dialing context.Context // ends when HangUp is called
	hangUp  context.CancelFunc

	mu     sync.Mutex
	closed bool
	open   map[net.Conn]struct{} // accepted and not closed
	unread []net.Conn            // open connections whose preamble is not read yet, the oldest first
	dialed map[net.Conn]struct{} // opened to others and not closed

	telling rate.Sometimes // limits the warnings about refused connections
}

var _ raft.StreamLayer = (*Layer)(nil)

// NewLayer returns a Layer that accepts connections on ln, starting with the first call of Accept. The argument advertise is this
// server's address, and begins with the host:port that other nodes dial. If this argument is empty, the address of ln is used. The
// arguments cluster and id are the cluster's name and this node's server id, at most 255 octets each. The layer closes connections
// that are meant for another cluster or server.
func NewLayer(ln net.Listener, advertise, cluster, id string, logger *slog.Logger) (*Layer, error) {
	if len(cluster) > maxName || len(id) > maxName {
		return nil, fmt.Errorf("cluster name of %d octets, server id of %d, want at most %d", len(cluster), len(id), maxName)
	}
	if advertise == "" {
		advertise = ln.Addr().String()
	}
	l := &Layer{
		listener: ln, address: address(advertise), cluster: cluster, id: id, logger: logger, stall: stallTimeout, patience: indexPatience,
		ready: make(chan net.Conn), done: make(chan struct{}), open: map[net.Conn]struct{}{}, dialed: map[net.Conn]struct{}{},
		telling: rate.Sometimes{First: 20, Interval: time.Second},
	}
	l.dialing, l.hangUp = context.WithCancel(context.Background())
	return l, nil
}

// Secure makes the layer use TLS, according to the mode of the credentials. Call it before Accept and Dial.
func (l *Layer) Secure(c *mtls.Credentials) { l.tls = c }

// address is this server's address: host:port, optionally followed by AddressEnd and a suffix. The host may be a name.
type address string

// Network returns "tcp".
func (address) Network() string { return "tcp" }

// String returns the address at which other nodes reach this one for Raft.
func (a address) String() string { return string(a) }

// Addr returns the Raft address that this node advertises.
func (l *Layer) Addr() net.Addr { return l.address }

// Accept waits for a Raft connection whose first message (the preamble) names this cluster and server. After Close it returns
// net.ErrClosed.
func (l *Layer) Accept() (net.Conn, error) {
	l.start.Do(func() { l.begin(l.listen) })
	select {
	case c := <-l.ready:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

// begin runs f on a goroutine that Close waits for. It returns false if the layer is closed.
func (l *Layer) begin(f func()) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.closed {
		l.running.Go(f)
	}
	return !l.closed
}

// Close closes the listener and every accepted Raft connection and waits until the layer's goroutines have ended.
func (l *Layer) Close() error {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		return nil
	}
	l.closed = true
	l.hangUp()
	close(l.done)
	err := l.listener.Close()
	for c := range l.open {
		_ = c.Close() // the connection's reader gets an error
	}
	l.mu.Unlock()
	l.running.Wait()
	if err != nil {
		return fmt.Errorf("close raft listener: %w", err)
	}
	return nil
}

// listen accepts connections until the listener is closed. admit closes connections beyond the limit immediately.
func (l *Layer) listen() {
	backoff := time.Duration(0)
	for {
		c, err := l.listener.Accept()
		switch {
		case err == nil:
			backoff = 0
			l.admit(c)
		case errors.Is(err, net.ErrClosed):
			return
		default: // for example out of file descriptors: wait until some are closed
			backoff = min(max(2*backoff, 5*time.Millisecond), time.Second)
			l.logger.Error("cannot accept a raft connection; retrying", "error", err, "wait", backoff)
			select {
			case <-time.After(backoff):
			case <-l.done:
				return
			}
		}
	}
}

// admit registers an incoming connection and reads its preamble on a new goroutine. At the limit it closes the oldest connection
// that has sent no preamble, so that idle connections of other programs cannot lock out a node.
func (l *Layer) admit(c net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		_ = c.Close()
		return
	}
	if len(l.open) >= MaxConns || len(l.unread) >= maxUnread {
		if len(l.unread) == 0 {
			l.logger.Warn("too many Raft connections; closing the new one", "peer", c.RemoteAddr(), "limit", MaxConns)
			_ = c.Close()
			return
		}
		oldest := l.unread[0]
		l.unread = l.unread[1:]
		delete(l.open, oldest)
		_ = oldest.Close() // its reader sees the error
	}
	l.open[c] = struct{}{}
	l.unread = append(l.unread, c)
	l.running.Go(func() { l.receive(c) })
}

// receive reads the preamble of a connection and hands the connection to Accept, unless it is for read indexes or probes.
func (l *Layer) receive(socket net.Conn) {
	c := socket
	if l.tls != nil {
		c = l.tls.Server(socket, mtls.Raft)
	}
	counted := &conn{Conn: c, socket: socket, layer: l, stall: l.stall}
	counted.open, counted.end = context.WithCancel(context.Background())
	magic, asker, err := l.welcome(socket, c)
	l.mu.Lock()
	if i := slices.Index(l.unread, socket); i >= 0 {
		l.unread = slices.Delete(l.unread, i, i+1)
	}
	l.mu.Unlock()
	if err != nil {
		if t, ok := c.(*mtls.Conn); !ok || t.Handshake(l.dialing) == nil { // package mtls logs failed handshakes
			l.telling.Do(func() { l.logger.Warn("closing a Raft connection", "peer", c.RemoteAddr(), "error", err) })
		}
		_ = counted.Close()
		return
	}
	switch magic {
	case magicIndex:
		l.answerIndexes(counted, asker)
	case magicProbe:
		l.answerProbes(counted)
	default:
		counted.ofRaft = true
		select {
		case l.ready <- counted:
		case <-l.done:
			_ = counted.Close()
		}
	}
}

// welcome reads the preamble of a connection and returns its magic. For a read index connection it also returns the requesting
// node's ids.
func (l *Layer) welcome(socket, c net.Conn) (magic string, asker IndexRequest, err error) {
	if err := tune(socket); err != nil {
		return "", asker, err
	}
	if err := c.SetReadDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return "", asker, err
	}
	magic, err = readPreamble(c, l.cluster, l.id)
	if err == nil && magic == magicIndex {
		asker, err = readAsker(c)
	}
	if err != nil {
		return "", asker, err
	}
	return magic, asker, c.SetReadDeadline(time.Time{})
}
