// Package connlimit limits the accepted TCP connections of a port, in total and for each peer. A new connection is always accepted: at a limit,
// another connection is closed instead. So a program that leaks connections cannot exhaust the server's file descriptors, and cannot block
// other clients.
package connlimit

import (
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/time/rate"
)

// Limit is how many connections a port keeps open. Both numbers are at least 1.
type Limit struct {
	Total   int
	PerPeer int // from one IP address
}

// Limiter applies a Limit to one port. Any number of goroutines may use it. Make one with New.
//
// It does not wrap connections, because gRPC sets socket options only on a *net.TCPConn. It looks which are closed when a limit is reached.
type Limiter struct {
	port    string
	limit   Limit
	log     *slog.Logger
	metrics *Metrics
	warning rate.Sometimes

	mu    sync.Mutex
	conns map[ends]*entry
	peers map[netip.Addr]int // how many of conns each has
	clock uint64             // counts events, to order them
}

// ends identifies a connection by the addresses that servers know of a request.
type ends struct{ remote, local string }

type entry struct {
	conn     net.Conn
	ends     ends
	peer     netip.Addr
	calls    int    // that run now
	accepted uint64 // by Limiter.clock
	used     uint64 // when it was accepted, or its last call ended
}

// New returns a Limiter for the port that has this name in the log and in metrics.
func New(port string, limit Limit, log *slog.Logger, metrics *Metrics) *Limiter {
	return &Limiter{port: port, limit: limit, log: log, metrics: metrics, warning: rate.Sometimes{Interval: time.Minute},
		conns: map[ends]*entry{}, peers: map[netip.Addr]int{}}
}

// Admit counts an accepted connection, and closes another one if a limit is reached.
func (l *Limiter) Admit(c net.Conn) {
	e := &entry{conn: c, ends: ends{c.RemoteAddr().String(), c.LocalAddr().String()}}
	if tcp, ok := c.RemoteAddr().(*net.TCPAddr); ok {
		e.peer = tcp.AddrPort().Addr().Unmap()
	}
	victim, limit := l.add(e)
	if victim == nil {
		return
	}
	_ = victim.conn.Close() // its server gets the error when it reads
	l.metrics.count(l.port, victim.peer)
	l.warning.Do(func() {
		l.log.Warn("too many connections; closing old ones. Find out which program at that peer keeps so many open (docs/limits.md)",
			"port", l.port, "peer", victim.peer.String(), "limit", limit)
	})
}

// add returns the connection that makes room, if one must, and the limit that was reached.
func (l *Limiter) add(e *entry) (victim *entry, limit int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if former := l.conns[e.ends]; former != nil { // it has ended, or the kernel would not have accepted this one
		l.remove(former)
	}
	if l.peers[e.peer] >= l.limit.PerPeer || len(l.conns) >= l.limit.Total {
		for _, other := range l.conns {
			if closed(other.conn) {
				l.remove(other)
			}
		}
	}
	switch {
	case l.peers[e.peer] >= l.limit.PerPeer:
		victim, limit = l.leastNeeded(func(other *entry) bool { return other.peer == e.peer }), l.limit.PerPeer
	case len(l.conns) >= l.limit.Total:
		victim, limit = l.leastNeeded(func(*entry) bool { return true }), l.limit.Total
	}
	if victim != nil {
		l.remove(victim)
	}
	l.clock++
	e.accepted, e.used = l.clock, l.clock
	l.conns[e.ends] = e
	l.peers[e.peer]++
	return victim, limit
}

// leastNeeded returns the connection that has been idle longest. If none is idle, it returns the newest of the peer that has most: nodes and
// agents that were there before the trouble keep theirs.
func (l *Limiter) leastNeeded(among func(*entry) bool) (least *entry) {
	var highest [3]int64
	for _, e := range l.conns {
		rank := [3]int64{1, 0, -int64(e.used)}
		if e.calls > 0 {
			rank = [3]int64{0, int64(l.peers[e.peer]), int64(e.accepted)}
		}
		if among(e) && (least == nil || slices.Compare(rank[:], highest[:]) > 0) {
			least, highest = e, rank
		}
	}
	return least
}

func (l *Limiter) remove(e *entry) {
	delete(l.conns, e.ends)
	if l.peers[e.peer]--; l.peers[e.peer] == 0 {
		delete(l.peers, e.peer)
	}
}

// closed reports whether this side has closed a connection. It makes no system call.
func closed(c net.Conn) bool {
	socket, ok := c.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := socket.SyscallConn()
	return err != nil || raw.Control(func(uintptr) {}) != nil
}

// Busy notes that a call runs on the connection between two addresses, until done is called. A nil Limiter notes nothing.
func (l *Limiter) Busy(remote, local string) (done func()) {
	if l == nil {
		return func() {}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.conns[ends{remote, local}]
	if e == nil {
		return func() {}
	}
	e.calls++
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.clock++
		e.calls--
		e.used = l.clock
	}
}
