package simtest

import (
	"bytes"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"
)

// segment is what one Write has sent.
type segment struct {
	octets  []byte // nil: the sender has closed its end
	arrives time.Time
}

// stream is one end of a TCP connection. A cut holds data back until the kernel's patience ends. Buffers have no limit, so Write never waits.
type stream struct {
	owner         *process
	peer          *stream
	local, remote netip.AddrPort
	port          uint16 // of the listener
	patience      time.Duration
	wake          *time.Timer   // Read waits for it
	writeFailed   chan struct{} // wakes Read without a timer. gRPC retries in a loop until its reader fails too, and meanwhile no timer runs

	// Guarded by network.mu:
	incoming      []segment
	closed, reset bool
	deadline      time.Time
	stalled       time.Time // since when packets of this connection are lost; zero: none are
}

// newStream makes one end. network.mu is held.
func newStream(owner *process, local, remote netip.AddrPort, port uint16, patience time.Duration) *stream {
	s := &stream{owner: owner, local: local, remote: remote, port: port, patience: patience, wake: time.NewTimer(0), writeFailed: make(chan struct{}, 1)}
	owner.network.streams[s] = true
	return s
}

func (s *stream) wakeAt(t time.Time) { s.wake.Reset(time.Until(t)) }

func (s *stream) fail(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Addr: s.RemoteAddr(), Err: err}
}

func (s *stream) Read(p []byte) (int, error) {
	n := s.owner.network
	for {
		n.mu.Lock()
		read, err := s.tryRead(p)
		n.mu.Unlock()
		if read > 0 || err != nil || len(p) == 0 {
			return read, err
		}
		select {
		case <-s.wake.C:
		case <-s.writeFailed:
		}
	}
}

// tryRead returns what has arrived. If nothing has, it sets the timer for the next attempt. network.mu is held.
func (s *stream) tryRead(p []byte) (int, error) {
	now, lost := time.Now(), s.notePacketLoss()
	next := s.deadline
	sooner := func(t time.Time) {
		if next.IsZero() || t.Before(next) {
			next = t
		}
	}
	switch {
	case s.closed:
		return 0, s.fail("read", net.ErrClosed)
	case s.reset || s.owner.dead:
		return 0, s.fail("read", syscall.ECONNRESET)
	case !s.deadline.IsZero() && !now.Before(s.deadline):
		return 0, s.fail("read", os.ErrDeadlineExceeded)
	case lost || len(s.incoming) == 0 || s.owner.frozen || s.peer.owner.frozen:
	case s.incoming[0].arrives.After(now):
		sooner(s.incoming[0].arrives)
	case s.incoming[0].octets == nil:
		return 0, io.EOF
	default:
		first := &s.incoming[0]
		read := copy(p, first.octets)
		if first.octets = first.octets[read:]; len(first.octets) == 0 {
			s.incoming = s.incoming[1:]
		}
		return read, nil
	}
	if !s.stalled.IsZero() {
		sooner(s.stalled.Add(s.patience))
	}
	if s.wake.Stop(); !next.IsZero() {
		s.wakeAt(next)
	}
	return 0, nil
}

// notePacketLoss reports whether the next segment for s is lost. It resets a connection that has lost packets for too long, in either direction.
func (s *stream) notePacketLoss() (lost bool) {
	loses := func(to *stream) bool {
		octets := 0
		if len(to.incoming) > 0 {
			octets = len(to.incoming[0].octets)
		}
		return to.peer.owner.vanished || s.owner.network.drops(to.peer.owner.machine, to.owner.machine, s.port, octets)
	}
	lost = loses(s)
	if lost && s.port == raftPort && len(s.incoming) > 0 {
		s.owner.network.noteLostEntries(s.peer.owner.machine, s.owner.machine, len(s.incoming[0].octets))
	}
	switch {
	case !lost && !loses(s.peer):
		s.stalled = time.Time{}
	case s.stalled.IsZero():
		s.stalled = time.Now()
	case time.Since(s.stalled) >= s.patience:
		s.reset, s.peer.reset = true, true
		s.peer.wakeAt(time.Now())
	}
	return lost
}

// send passes a segment to the peer. network.mu is held.
func (s *stream) send(octets []byte) {
	if s.peer.closed {
		return
	}
	arrives := time.Now().Add(s.owner.network.delay(s.owner.machine, s.peer.owner.machine))
	if s.peer.incoming = append(s.peer.incoming, segment{octets, arrives}); len(s.peer.incoming) == 1 {
		s.peer.wakeAt(arrives)
	}
}

func (s *stream) Write(p []byte) (int, error) {
	s.owner.network.mu.Lock()
	defer s.owner.network.mu.Unlock()
	if (s.closed || s.reset || s.owner.dead) && len(s.writeFailed) == 0 {
		s.writeFailed <- struct{}{}
	}
	switch {
	case s.closed:
		return 0, s.fail("write", net.ErrClosed)
	case s.reset || s.owner.dead:
		return 0, s.fail("write", syscall.ECONNRESET)
	case len(p) > 0:
		s.send(bytes.Clone(p))
	}
	return len(p), nil
}

// CloseWrite ends the data of this end, which can still read.
func (s *stream) CloseWrite() error {
	s.owner.network.mu.Lock()
	defer s.owner.network.mu.Unlock()
	s.send(nil)
	return nil
}

func (s *stream) Close() error {
	s.owner.network.mu.Lock()
	defer s.owner.network.mu.Unlock()
	s.closed, s.incoming = true, nil
	delete(s.owner.network.streams, s)
	s.send(nil)
	s.wakeAt(time.Now())
	return nil
}

func (s *stream) LocalAddr() net.Addr              { return net.TCPAddrFromAddrPort(s.local) }
func (s *stream) RemoteAddr() net.Addr             { return net.TCPAddrFromAddrPort(s.remote) }
func (s *stream) SetDeadline(t time.Time) error    { return s.SetReadDeadline(t) }
func (s *stream) SetWriteDeadline(time.Time) error { return nil }

func (s *stream) SetReadDeadline(t time.Time) error {
	s.owner.network.mu.Lock()
	defer s.owner.network.mu.Unlock()
	s.deadline = t
	s.wakeAt(time.Now())
	return nil
}

// listener accepts streams.
type listener struct {
	owner    *process
	address  string
	accepted chan net.Conn
	closed   chan struct{}
	once     sync.Once
}

// listenAt listens at an address with a port, or at the path of a unix socket.
func (p *process) listenAt(address string) *listener {
	l := &listener{owner: p, address: address, accepted: make(chan net.Conn, 256), closed: make(chan struct{})}
	p.network.mu.Lock()
	defer p.network.mu.Unlock()
	if !p.dead {
		p.network.listeners[address] = l
	}
	return l
}

func (p *process) listen(port uint16) *listener {
	return p.listenAt(netip.AddrPortFrom(p.machine.ipv4, port).String())
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.accepted:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	n := l.owner.network
	n.mu.Lock()
	if n.listeners[l.address] == l {
		delete(n.listeners, l.address)
	}
	n.mu.Unlock()
	for {
		select {
		case c := <-l.accepted:
			c.Close()
		default:
			return nil
		}
	}
}

func (l *listener) Addr() net.Addr {
	at, _ := netip.ParseAddrPort(l.address) // nobody asks a unix socket
	return net.TCPAddrFromAddrPort(at)
}
