package transport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/mtls"
	"github.com/leasehold/leasehold/internal/dnscache"
)

// Dial connects to a server, given as id@host:port, and sends the preamble, which names the cluster and the target server. The time
// limit for both steps together is the argument timeout, but at most 3 seconds. After HangUp, Dial fails immediately.
func (l *Layer) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	return l.connect(context.Background(), to, timeout, magicRaft)
}

// UseNames makes the layer resolve host names through a cache. Call it before the first Dial.
func (l *Layer) UseNames(names *dnscache.Cache) { l.names = names }

// connect is like Dial, but starts the preamble with the given magic, and also gives up when ctx ends.
func (l *Layer) connect(ctx context.Context, to raft.ServerAddress, timeout time.Duration, magic string) (net.Conn, error) {
	id, addr := splitTarget(to)
	ctx, cancel := context.WithTimeout(ctx, min(timeout, dialTimeout))
	defer cancel()
	defer context.AfterFunc(l.dialing, cancel)()
	if err := l.dialing.Err(); err != nil {
		return nil, err
	}
	conn, err := l.dial(ctx, id, addr, magic)
	if err != nil && l.tls != nil && l.tls.Mode() == mtls.Prefer && ctx.Err() == nil {
		conn, err = l.dial(ctx, id, addr, magic) // in clear text, if the handshake was what failed
	}
	return conn, err
}

func (l *Layer) dial(ctx context.Context, id, addr, magic string) (net.Conn, error) {
	d := net.Dialer{KeepAliveConfig: keepAlive(), Control: controlUserTimeout}
	socket, err := cmp.Or(l.names, new(dnscache.Cache)).Dial(ctx, d, addr)
	if err != nil {
		return nil, err
	}
	if magic == magicRaft {
		socket = newPatientSocket(socket)
	}
	conn := socket
	if l.tls != nil {
		secure := l.tls.Client(socket, mtls.Raft, addr)
		if err := secure.Handshake(ctx); err != nil {
			return nil, errors.Join(err, socket.Close())
		}
		conn = secure
	}
	deadline, _ := ctx.Deadline()
	if err := l.sendPreamble(conn, magic, id, deadline); err != nil {
		return nil, errors.Join(fmt.Errorf("send preamble to %s: %w", addr, err), conn.Close())
	}
	return l.track(socket, conn)
}

func (l *Layer) sendPreamble(conn net.Conn, magic, id string, deadline time.Time) error {
	if err := conn.SetDeadline(deadline); err != nil {
		return err
	}
	if _, err := conn.Write(appendPreamble(nil, magic, l.cluster, id)); err != nil {
		return err
	}
	return conn.SetDeadline(time.Time{})
}

// track registers an outgoing connection, so that HangUp can close it.
func (l *Layer) track(socket, c net.Conn) (net.Conn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.dialing.Err(); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	l.dialed[socket] = struct{}{}
	return &dialed{Conn: c, socket: socket, layer: l}, nil
}

// HangUp closes all Raft connections and cancels all dials. Call it when Raft shuts down: otherwise Raft's goroutines would wait
// for peers that do not answer, or that stall in the middle of a snapshot.
func (l *Layer) HangUp() {
	l.hangUp()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, conns := range []map[net.Conn]struct{}{l.dialed, l.open} {
		for c := range conns {
			_ = c.Close() // the connection's user gets an error
		}
	}
}

// dialed is a connection that this node opened.
type dialed struct {
	net.Conn          // with TLS or in clear text
	socket   net.Conn // the underlying TCP connection
	layer    *Layer
}

// Close closes a Raft connection that this node opened.
func (d *dialed) Close() error {
	d.layer.mu.Lock()
	delete(d.layer.dialed, d.socket)
	d.layer.mu.Unlock()
	return d.Conn.Close()
}
