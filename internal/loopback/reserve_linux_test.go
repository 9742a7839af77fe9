package loopback

import (
	"errors"
	"net"
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// A server may listen on its port, again and again, while nobody else is given that port.
func TestReservedPortIsOnlyForItsServer(t *testing.T) {
	hosts := []netip.Addr{netip.MustParseAddr("127.0.0.1"), netip.IPv6Loopback()}
	for _, host := range hosts {
		at, held, err := ReserveAny(host)
		errtest.Must(t, err)
		if at.Addr() != host || at.Port() < firstPort || at.Port() > lastPort {
			t.Errorf("for %v, got %v", host, at)
		}
		for range 2 {
			for _, other := range hosts {
				if second, err := Reserve(netip.AddrPortFrom(other, at.Port())); err == nil {
					t.Errorf("the port of %v can be reserved again at %v: %v", at, other, second.Close())
				}
			}
			l, err := net.Listen("tcp", at.String())
			errtest.Must(t, err)
			u, err := net.ListenPacket("udp", at.String())
			errtest.Must(t, err)
			leaveWaiting(t, l)
			errtest.Must(t, u.Close())
		}
		errtest.Must(t, held.Close())
		again, err := Reserve(at)
		if err != nil {
			t.Fatalf("after the release: %v", err)
		}
		errtest.Must(t, again.Close())
	}
}

func TestPortInUseIsNotReserved(t *testing.T) {
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	errtest.Must(t, err)
	defer tcp.Close()
	udp, err := net.ListenPacket("udp", "127.0.0.1:0")
	errtest.Must(t, err)
	defer udp.Close()
	for _, a := range []net.Addr{tcp.Addr(), udp.LocalAddr()} {
		if held, err := Reserve(netip.MustParseAddrPort(a.String())); err == nil {
			t.Errorf("%s %v is in use, and was reserved: %v", a.Network(), a, held.Close())
		}
	}
}

// leaveWaiting ends a connection first at the listener, so that its port has one in TIME-WAIT, and closes the listener.
func leaveWaiting(t *testing.T, l net.Listener) {
	t.Helper()
	client, err := net.Dial("tcp", l.Addr().String())
	errtest.Must(t, err)
	server, err := l.Accept()
	errtest.Must(t, err)
	errtest.Must(t, errors.Join(server.Close(), client.Close(), l.Close()))
}
