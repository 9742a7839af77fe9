package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"github.com/leasehold/leasehold/cluster/mtls"
)

// Dial connects, for Raft, to the server named by a target and sends the preamble, all within the timeout, or dialTimeout if
// that is shorter. It fails at once after HangUp.
func (l *Layer) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	return l.connect(context.Background(), to, timeout, magicRaft)
}

// connect is Dial for a connection that begins with the magic. It also gives up when ctx ends.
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
	socket, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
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

// track takes an open Raft connection into account.
func (l *Layer) track(socket, c net.Conn) (net.Conn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.dialing.Err(); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	l.dialed[socket] = struct{}{}
	return &dialed{Conn: c, socket: socket, layer: l}, nil
}

// HangUp ends every Raft connection, and every attempt to open one. It is for the end of Raft, whose goroutines would wait
// for peers that do not answer, or that stand still in the middle of a snapshot.
func (l *Layer) HangUp() {
	l.hangUp()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, conns := range []map[net.Conn]struct{}{l.dialed, l.open} {
		for c := range conns {
			_ = c.Close() // whoever uses it is told by the error it gets
		}
	}
}

// dialed is a connection that this node opened.
type dialed struct {
	net.Conn          // with TLS or in clear text
	socket   net.Conn // below it
	layer    *Layer
}

// Close closes a Raft connection that this node opened.
func (d *dialed) Close() error {
	d.layer.mu.Lock()
	delete(d.layer.dialed, d.socket)
	d.layer.mu.Unlock()
	return d.Conn.Close()
}
