package simtest

import (
	"bytes"
	"context"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// packetConn is a UDP socket.
type packetConn struct {
	owner    *process
	address  netip.AddrPort
	incoming chan *memberlist.Packet
	timeout  *time.Timer
	closed   chan struct{}
	once     sync.Once
}

// listenUDP opens a socket at an address of the process's machine. With port 0 it takes a free one.
func (p *process) listenUDP(a netip.Addr, port uint16) *packetConn {
	p.network.mu.Lock()
	defer p.network.mu.Unlock()
	if port == 0 {
		port = p.network.freePort()
	}
	c := &packetConn{owner: p, address: netip.AddrPortFrom(a, port), incoming: make(chan *memberlist.Packet, 64), timeout: time.NewTimer(0),
		closed: make(chan struct{})}
	if c.timeout.Stop(); !p.dead {
		p.network.sockets[c.address] = c
	}
	return c
}

func (c *packetConn) ReadFrom(b []byte) (int, net.Addr, error) {
	select {
	case p := <-c.incoming:
		return copy(b, p.Buf), p.From, nil
	case <-c.timeout.C:
		return 0, nil, os.ErrDeadlineExceeded
	case <-c.closed:
		return 0, nil, net.ErrClosed
	}
}

func (c *packetConn) WriteTo(b []byte, address net.Addr) (int, error) {
	c.send(b, address.(*net.UDPAddr).AddrPort())
	return len(b), nil
}

func (c *packetConn) send(b []byte, address netip.AddrPort) {
	n, from := c.owner.network, c.owner
	n.mu.Lock()
	defer n.mu.Unlock()
	to := n.sockets[address]
	if to == nil || from.dead || from.frozen || to.owner.dead || to.owner.frozen ||
		n.drops(from.machine, to.owner.machine, min(address.Port(), c.address.Port()), len(b)) {
		return
	}
	p := &memberlist.Packet{Buf: bytes.Clone(b), From: c.LocalAddr()}
	time.AfterFunc(n.delay(from.machine, to.owner.machine), func() {
		p.Timestamp = time.Now()
		select {
		case to.incoming <- p:
		default:
		}
	})
}

func (c *packetConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	n := c.owner.network
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.sockets[c.address] == c {
		delete(n.sockets, c.address)
	}
	return nil
}

func (c *packetConn) LocalAddr() net.Addr              { return net.UDPAddrFromAddrPort(c.address) }
func (c *packetConn) SetDeadline(t time.Time) error    { return c.SetReadDeadline(t) }
func (c *packetConn) SetWriteDeadline(time.Time) error { return nil }

// SetReadDeadline ends one read at t, which must not be zero.
func (c *packetConn) SetReadDeadline(t time.Time) error {
	c.timeout.Reset(time.Until(t))
	return nil
}

// gossipTransport gives memberlist its two sockets.
type gossipTransport struct {
	tcp *listener
	udp *packetConn
}

func (p *process) listenForGossip() memberlist.NodeAwareTransport {
	return gossipTransport{p.listen(gossipPort), p.listenUDP(p.machine.ipv4, gossipPort)}
}

func (g gossipTransport) PacketCh() <-chan *memberlist.Packet { return g.udp.incoming }
func (g gossipTransport) StreamCh() <-chan net.Conn           { return g.tcp.accepted }

func (g gossipTransport) Shutdown() error {
	g.udp.Close()
	return g.tcp.Close()
}

func (g gossipTransport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return g.udp.address.Addr().AsSlice(), gossipPort, nil
}

func (g gossipTransport) WriteTo(b []byte, address string) (time.Time, error) {
	to, err := netip.ParseAddrPort(address)
	g.udp.send(b, to)
	return time.Now(), err
}

func (g gossipTransport) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	return g.WriteTo(b, a.Addr)
}

func (g gossipTransport) DialTimeout(address string, timeout time.Duration) (net.Conn, error) {
	return g.tcp.owner.connect(context.Background(), &net.Dialer{Timeout: timeout}, "tcp", address)
}

func (g gossipTransport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return g.DialTimeout(a.Addr, timeout)
}
