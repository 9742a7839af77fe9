package requestor

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"

	"github.com/leasehold/leasehold/protocol/dhcpv6"
)

// ClientPort is the UDP port of DHCPv6 clients (RFC 8415 7.2). ISC dhcpd, dhcpkit and other servers send the answer to a leasequery to this
// port, regardless of the query's source port.
const ClientPort = 546

// maxDatagram is the buffer size for any answer over UDP, in octets.
const maxDatagram = 65535

// ports are the UDP sockets from which queries leave and to which answers come. There is one for each address of this host from which
// servers are asked. All servers share it, because a port can be opened only once. A DHCP client that uses the port at a link-local address
// does not prevent queries from another address.
type ports struct {
	config Config

	mu        sync.Mutex
	open      map[netip.Addr]*port
	listening sync.WaitGroup
}

// port is one of the sockets.
type port struct {
	config Config
	conn   *net.UDPConn
	taken  error // why Config.SourcePort could not be opened; nil if the socket uses it

	mu    sync.Mutex
	asked map[dhcpv6.TransactionID]*datagrams // includes queries that have ended: their late answers are not an error
}

// to returns the local socket for queries to a server, and the server's address.
func (p *ports) to(ctx context.Context, server string) (*port, netip.AddrPort, error) {
	// Connecting sends nothing: it finds the address that the system would ask from.
	c, err := (&net.Dialer{}).DialContext(ctx, "udp6", server)
	if err != nil {
		return nil, netip.AddrPort{}, err
	}
	from, to := c.LocalAddr().(*net.UDPAddr).AddrPort().Addr(), c.RemoteAddr().(*net.UDPAddr).AddrPort()
	if err := c.Close(); err != nil {
		return nil, to, fmt.Errorf("ask %s: %w", server, err)
	}
	if from.IsLinkLocalUnicast() && from.Zone() == "" { // the server is a multicast group, and the system does not report the interface
		from = netip.IPv6Unspecified()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if known := p.open[from]; known != nil {
		return known, to, nil
	}
	o := &port{config: p.config, asked: map[dhcpv6.TransactionID]*datagrams{}}
	if o.conn, err = listenUDP(from, p.config.SourcePort); err != nil && p.config.SourcePort > 0 {
		o.taken = err
		o.conn, err = listenUDP(from, 0)
	}
	if err != nil {
		return nil, to, fmt.Errorf("ask %s: %w", server, err)
	}
	if p.open == nil {
		p.open = map[netip.Addr]*port{}
	}
	p.open[from] = o
	p.listening.Go(o.listen)
	return o, to, nil
}

// close closes the UDP sockets from which servers were asked, and waits until no callback runs any longer.
func (p *ports) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, o := range p.open {
		// The query has ended: an error from Close does not matter.
		_ = o.conn.Close()
	}
	p.listening.Wait()
}

func listenUDP(from netip.Addr, number int) (*net.UDPConn, error) {
	conn, err := net.ListenUDP("udp6", net.UDPAddrFromAddrPort(netip.AddrPortFrom(from, uint16(number))))
	if err != nil {
		return nil, err
	}
	if err := hearOfErrors(conn); err != nil {
		// Nothing was sent or received.
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

// expect makes the port deliver the servers' answers to the query d.
func (p *port) expect(d *datagrams) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.asked[d.id] = d
}

// listen delivers the servers' answers over UDP until the socket is closed.
func (p *port) listen() {
	b := make([]byte, maxDatagram)
	for {
		n, from, err := p.conn.ReadFromUDPAddrPort(b)
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil: // the error is about a datagram that was sent earlier
			p.undelivered()
		default:
			p.take(b[:n], from)
		}
	}
}

// take delivers a server's answer, whatever address it is from: a server with several addresses may answer from another one.
func (p *port) take(b []byte, from netip.AddrPort) {
	m, flaw := open(b)
	p.mu.Lock()
	d := p.asked[m.TransactionID]
	p.mu.Unlock()
	switch {
	case d != nil:
		d.take(b, m, flaw)
	case flaw != nil:
		p.config.Discarded(from.String(), flaw)
	default:
		p.config.Discarded(from.String(), fmt.Errorf("%v has transaction-id %x, which belongs to no query", m.Type, m.TransactionID))
	}
}

// send sends a server a datagram. The system reports an earlier datagram that was not delivered by refusing the next one, to
// whatever server: then send tries a second time.
func (p *port) send(b []byte, to netip.AddrPort) error {
	_, err := p.conn.WriteToUDPAddrPort(b, to)
	if err == nil {
		return nil
	}
	p.undelivered()
	_, err = p.conn.WriteToUDPAddrPort(b, to)
	return err
}

// undelivered notifies the affected queries that their datagrams did not reach the server.
func (p *port) undelivered() {
	for _, u := range undelivered(p.conn) {
		p.mu.Lock()
		for _, d := range p.asked {
			if d.to == u.to {
				d.undelivered(u.why)
			}
		}
		p.mu.Unlock()
	}
}

// failure is a datagram that did not arrive.
type failure struct {
	to  netip.AddrPort
	why error
}

// silence returns a hint for a timeout error: why the server's answer may have gone to another port. It returns "" if there is no such
// reason.
func (p *port) silence() string {
	here := p.conn.LocalAddr().(*net.UDPAddr).Port
	switch {
	case here == ClientPort:
		return ""
	case p.taken == nil:
		return fmt.Sprintf("; the query left from UDP port %d, and some servers (ISC dhcpd, dhcpkit) answer only to port %d", here, ClientPort)
	}
	remedy := ""
	switch {
	case errors.Is(p.taken, os.ErrPermission):
		remedy = ": this needs root or CAP_NET_BIND_SERVICE"
	case errors.Is(p.taken, syscall.EADDRINUSE):
		remedy = ": another program uses it, such as a DHCP client or a second query"
	}
	return fmt.Sprintf("; some servers (ISC dhcpd, dhcpkit) answer only to UDP port %d, where this query could not listen%s (%v)", p.config.SourcePort, remedy, p.taken)
}
