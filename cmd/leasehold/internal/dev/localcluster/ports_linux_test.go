package localcluster

import (
	"errors"
	"net"
	"net/netip"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// TestHeldPortIsListenedOnByItsNodeOnly: a node may listen on its ports, again and again, while nobody else is given one of them.
func TestHeldPortIsListenedOnByItsNodeOnly(t *testing.T) {
	all, err := freePorts(9)
	errtest.Must(t, err)
	seen := map[string]bool{}
	for i := range all {
		p := &all[i]
		for _, a := range []string{p.leasequery, p.raft, p.gossip, p.grpc, p.http} {
			at := netip.MustParseAddrPort(a)
			if seen[a] || !at.Addr().IsLoopback() || at.Port() < firstPort || at.Port() > lastPort {
				t.Errorf("given: %s", a)
			}
			seen[a] = true
			if held, err := reservePort(at); err == nil {
				t.Errorf("%s can be held twice: %v", a, held.Close())
			}
			for range 2 {
				l, err := net.Listen("tcp", a)
				errtest.Must(t, err)
				u, err := net.ListenPacket("udp", a)
				errtest.Must(t, err)
				leaveWaiting(t, l)
				errtest.Must(t, u.Close())
			}
		}
		if err := p.release(); err != nil {
			t.Error(err)
		}
		again, err := reservePort(netip.MustParseAddrPort(p.grpc))
		if err != nil {
			t.Errorf("after a restart: %v", err)
		} else if err := again.Close(); err != nil {
			t.Error(err)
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
