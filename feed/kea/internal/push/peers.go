package push

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/scan"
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

// chooseVictim returns the connection to close: the oldest one that has sent no command. If all have sent a command, it returns newest.
func (n *connections) chooseVictim(newest net.Conn) net.Conn {
	oldest := newest
	for c, p := range n.open {
		if !p.sentCommand.Load() && p.number < n.open[oldest].number {
			oldest = c
		}
	}
	return oldest
}

// noteState forgets a connection when it closes. If the connection had sent a command, Kea may have stopped, so Kea's status is polled soon.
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

// senders tracks the addresses from which Kea servers push leases. There are two addresses if both servers of a pair have this agent as their backup
// peer. That is a risk: if the connection between the servers is cut, each gives leases that the other does not list, and this agent reads the list of
// only one server.
type senders struct {
	mu            sync.Mutex
	newest, other string    // newest is the address of the last push; other is the most recent different address
	at, both      time.Time // at is when the last push came; both is when the pushes last switched back to the address other
}

// sendersFor is how long two servers still count as senders after one of them has stopped pushing.
const sendersFor = time.Hour

// note remembers from which address a push of leases came.
func (s *senders) note(from string, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if from != s.newest {
		if from == s.other { // if it is a third address, perhaps one Kea has got another address
			s.both = now
		}
		s.newest, s.other = from, s.newest
	}
	s.at = now
}

// notice returns a notice for the operator if two servers push. Otherwise it returns "".
func (s *senders) notice() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.both.IsZero() || s.at.Sub(s.both) > sendersFor {
		return ""
	}
	return fmt.Sprintf("two Kea servers push to this agent, from %s and %s: under \"peers\" in the HA configuration of each server, name only that server's own agent", min(s.newest, s.other), max(s.newest, s.other))
}

func hostOf(r *http.Request) string {
	from, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		return r.RemoteAddr
	}
	return from
}

// wrongServers has the servers of the other family that push to this agent. Kea's DHCPv4 and DHCPv6 servers have the same hook, so an operator
// who has put the peer into the wrong configuration sees no error there.
type wrongServers struct {
	mu   sync.Mutex
	open map[uint64]string // maps the number of each open connection to the server's address
	last string            // the address that was added last
}

// add registers a connection, and reports whether its address differs from the last one.
func (f *wrongServers) add(conn uint64, from string) (isNew bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	isNew, f.open[conn], f.last = f.last != from, from, from
	return isNew
}

func (f *wrongServers) remove(conn uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.open, conn)
}

// trouble returns a text about one connected server of the wrong family, or "" if there is none. own is the family of the source.
func (f *wrongServers) trouble(own scan.Family) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.open) == 0 {
		return ""
	}
	return describeWrongServer(slices.Min(slices.Collect(maps.Values(f.open))), own)
}

func describeWrongServer(from string, own scan.Family) string {
	return own.Other().Spell("a DHCPv6 server of Kea (kea-dhcp6) pushes from ") + from +
		own.Spell(", and its leases are not fed: make this agent a backup peer of the DHCPv6 server (kea-dhcp6), and give the other server an agent of its own")
}
