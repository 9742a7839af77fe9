package push

import (
	"context"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
)

// connections limits the number of open connections. It never closes one that has sent a command: Kea keeps its connections open, and neither the
// agent nor Kea's operator learns which updates Kea loses when one is closed.
type connections struct {
	receiver *Receiver
	closed   sync.WaitGroup

	mu     sync.Mutex
	opened uint64
	open   map[net.Conn]*peer
}

// peer is one connection.
type peer struct {
	number      uint64
	sentCommand atomic.Bool
}

// peerKey is the key of the *peer in the context of a request.
type peerKey struct{}

// admit registers a new connection, and closes one if there are too many.
func (n *connections) admit(ctx context.Context, c net.Conn) context.Context {
	n.closed.Add(1)
	n.mu.Lock()
	n.opened++
	p := &peer{number: n.opened}
	n.open[c] = p
	var victim net.Conn
	if len(n.open) > MaxConnections {
		victim = n.chooseVictim(c)
		delete(n.open, victim)
	}
	n.mu.Unlock()
	if victim != nil {
		n.receiver.report.Turned.Add(1)
		n.receiver.report.WarnLimited("Too many connections to the listener for pushes: one is closed", "from", victim.RemoteAddr(), "most", MaxConnections)
		n.receiver.report.NoteLostPush() // it may have been Kea's
		_ = victim.Close()               // net/http then reports StateClosed
	}
	return context.WithValue(ctx, peerKey{}, p)
}

// chooseVictim returns the oldest connection that has not sent a command, or else the newest one.
func (n *connections) chooseVictim(newest net.Conn) net.Conn {
	oldest := newest
	for c, p := range n.open {
		if !p.sentCommand.Load() && p.number < n.open[oldest].number {
			oldest = c
		}
	}
	return oldest
}

// noteState forgets a closed connection. If it was Kea's, Kea may have stopped.
func (n *connections) noteState(c net.Conn, state http.ConnState) {
	if state != http.StateClosed {
		return
	}
	n.mu.Lock()
	p := n.open[c]
	delete(n.open, c)
	n.mu.Unlock()
	if p != nil && p.sentCommand.Load() {
		n.receiver.wrongServers.remove(p.number)
		n.receiver.kea.PollSoon.Raise()
	}
	n.closed.Done()
}

// noteCommand notes that a connection has sent a command, and returns its number. The first command is a sign that Kea may have started.
func (h *Receiver) noteCommand(r *http.Request) uint64 {
	p, ok := r.Context().Value(peerKey{}).(*peer)
	if !ok {
		return 0
	}
	if !p.sentCommand.Swap(true) {
		h.kea.PollSoon.Raise()
	}
	return p.number
}
