package requestor4

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/leasehold/leasehold/internal/dhcpv4"
	"github.com/leasehold/leasehold/protocol/requestor"
)

// DefaultTries is how often a query is sent to one server over UDP.
const DefaultTries = 4

// ErrRelayPort is wrapped, beside requestor.ErrSilent, if a server was silent and its answer may have gone to port 67.
var ErrRelayPort = errors.New("cannot listen at port 67 for the answer")

// QueryUDP sends a query to servers, which are given as host or host:port. It passes the first answer to the callback each. That answer may also
// be DHCPLEASEUNASSIGNED or DHCPLEASEUNKNOWN. If a server is silent for Config.MinBackoff, QueryUDP repeats the query, and also asks the next
// server. The wait doubles each time, for up to Config.Tries tries. QueryUDP also uses Config.SourcePort and Config.Report.
//
// The giaddr is the address from which this machine reaches the server. Servers without RFC 8357, such as ISC dhcpd, answer to its port 67.
// So QueryUDP listens there too, if the port is free and the process may open it.
func QueryUDP(ctx context.Context, servers []string, config requestor.Config, q Query, each func(*dhcpv4.Message) error) error {
	config.MinBackoff, config.Tries = cmp.Or(config.MinBackoff, requestor.DefaultMinBackoff), cmp.Or(config.Tries, DefaultTries)
	config.Patience, config.Rounds, config.Stream = config.MinBackoff, 1, false
	x := udpQuery{config: config, query: q, sockets: map[netip.AddrPort]*net.UDPConn{}}
	defer x.close()
	return raceServers(ctx, servers, config, each, x.ask)
}

// udpQuery is one query over UDP, to any number of servers.
type udpQuery struct {
	config  requestor.Config
	query   Query
	waiting sync.Map // maps each xid to the chan []byte for its answer
	reading sync.WaitGroup

	mu      sync.Mutex
	sockets map[netip.AddrPort]*net.UDPConn // the sockets at fixed ports, shared by all servers
}

// ask sends the query to one server, and repeats it until an answer arrives or all tries are used. It is a requestor.Exchange.
func (x *udpQuery) ask(ctx context.Context, server string, _ func(), found func([]byte) error) error {
	dialed, err := new(net.Dialer).DialContext(ctx, "udp4", server) // connected, so that it learns of ICMP errors
	if err != nil {
		return err
	}
	conn := dialed.(*net.UDPConn)
	defer conn.Close()
	giaddr, to := conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr(), conn.RemoteAddr().(*net.UDPAddr).AddrPort()
	xid, answer, failed := rand.Uint32(), make(chan []byte, 1), make(chan error, 1)
	x.waiting.Store(xid, answer)
	x.reading.Go(func() { failed <- x.readAnswers(conn) })
	send := conn.Write
	if x.config.SourcePort != 0 {
		from, err := x.listen(netip.AddrPortFrom(giaddr, uint16(x.config.SourcePort)))
		if err != nil {
			return err
		}
		send = func(b []byte) (int, error) { return from.WriteToUDPAddrPort(b, to) }
	}
	var relayPortErr error
	if at := netip.AddrPortFrom(giaddr, dhcpv4.ServerPort); to.Port() == dhcpv4.ServerPort && at != to { // never take the place of the server
		_, relayPortErr = x.listen(at)
	}
	message, wait := x.query.AppendUDP(nil, xid, giaddr), x.config.MinBackoff
	for range x.config.Tries {
		if _, err := send(message); err != nil {
			return rootCause(err)
		}
		select {
		case b := <-answer:
			return found(b)
		case err := <-failed:
			return rootCause(err)
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(wait):
			wait *= 2
		}
	}
	if relayPortErr != nil {
		return fmt.Errorf("%w after %d tries; %w: %w", requestor.ErrSilent, x.config.Tries, ErrRelayPort, rootCause(relayPortErr))
	}
	return fmt.Errorf("%w after %d tries", requestor.ErrSilent, x.config.Tries)
}

// rootCause returns the innermost wrapped error. This removes the addresses from a socket error, because they differ from try to try.
func rootCause(err error) error {
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return err
}

// listen returns the socket for a local address. The first call for that address opens the socket. The port is not shared with other programs.
func (x *udpQuery) listen(at netip.AddrPort) (*net.UDPConn, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.sockets[at] == nil {
		conn, err := net.ListenUDP("udp4", net.UDPAddrFromAddrPort(at))
		if err != nil {
			return nil, err
		}
		x.sockets[at] = conn
		x.reading.Go(func() { _ = x.readAnswers(conn) }) // it is not connected, and fails only when it is closed
	}
	return x.sockets[at], nil
}

// readAnswers passes each answer to the call of ask that waits for it, and drops all other datagrams. It returns when the socket fails.
func (x *udpQuery) readAnswers(conn *net.UDPConn) error {
	var m dhcpv4.Message
	for b := make([]byte, 1<<16); ; {
		n, err := conn.Read(b)
		if err != nil {
			return err
		}
		if m.Parse(b[:n]) != nil || m.Op != dhcpv4.BootReply || m.Type < dhcpv4.MessageLeaseUnassigned || m.Type > dhcpv4.MessageLeaseActive {
			continue
		}
		if answer, ok := x.waiting.LoadAndDelete(m.TransactionID); ok {
			answer.(chan []byte) <- slices.Clone(b[:n])
		}
	}
}

// close closes the shared sockets, and waits for their readers. Call it only after all calls of ask have returned.
func (x *udpQuery) close() {
	for _, conn := range x.sockets {
		conn.Close()
	}
	x.reading.Wait()
}
