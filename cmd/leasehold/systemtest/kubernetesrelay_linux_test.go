package systemtest

import (
	"bytes"
	"context"
	"encoding/binary"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/dev/clitest"
	"github.com/leasehold/leasehold/cmd/leasehold/internal/requestor4"
)

// kubernetesRelay is at the desk of the lab. It gets leases from Kea for ever new clients, and asks the service about them.
type kubernetesRelay struct {
	t    *testing.T
	stop func()

	mu                sync.Mutex
	granted           []netip.Addr // by the client's number
	newest            int          // the highest client that an answer had
	answers, silences int
	longest           time.Duration // between two answers
}

func startKubernetesRelay(k *kubernetes) *kubernetesRelay {
	ctx, cancel := context.WithCancel(k.t.Context())
	var running sync.WaitGroup
	r := &kubernetesRelay{t: k.t, stop: func() { cancel(); running.Wait() }}
	giaddr := netip.MustParseAddr("192.0.2.254")
	clients, queries := k.listen("192.0.2.254:67"), k.listen("192.0.2.254:0")
	running.Go(func() { r.getLeases(ctx, &relay4{relaySocket: relaySocket{clients}, giaddr: giaddr}) })
	running.Go(func() { r.ask(ctx, queries, giaddr) })
	k.t.Cleanup(r.stop)
	return r
}

func (r *kubernetesRelay) getLeases(ctx context.Context, relay *relay4) {
	var machines []*proofServer // Kea moves among them
	for i := range byte(3) {
		machines = append(machines, &proofServer{site: &proofSite{}, host: &netlab.Host{Addr4: netip.AddrFrom4([4]byte{192, 0, 2, i + 1})}})
	}
	for client, pace := uint32(0), time.Tick(200*time.Millisecond); ctx.Err() == nil; <-pace {
		offer, ok := relay.send(stepDiscover, client, netip.Addr{}, machines...)
		if !ok {
			continue
		}
		if ack, _ := relay.send(stepRequest, client, offer.address, offer.server); ack.address.IsValid() {
			r.mu.Lock()
			r.granted = append(r.granted, ack.address)
			r.mu.Unlock()
			client++
		}
	}
}

func (r *kubernetesRelay) listGranted() []netip.Addr {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.granted
}

// ask asks for the newest lease and an older one in turn. Silence is counted; any answer but the lease is an error.
func (r *kubernetesRelay) ask(ctx context.Context, conn net.PacketConn, giaddr netip.Addr) {
	const leaseActive = 13
	service := &net.UDPAddr{IP: net.IPv4(198, 51, 100, 1), Port: 67}
	var last time.Time
	for xid, pace := uint32(0), time.Tick(50*time.Millisecond); ctx.Err() == nil; <-pace {
		granted := r.listGranted()
		if len(granted) == 0 {
			continue
		}
		client := len(granted) - 1
		if xid++; xid%2 == 0 {
			client = int(xid) * 7919 % len(granted)
		}
		_, _ = conn.WriteTo((&requestor4.Query{Address: granted[client]}).AppendUDP(nil, xid, giaddr), service) // then no answer comes
		m, from := readAnswer4(conn, xid)
		r.mu.Lock()
		switch {
		case m == nil:
			r.silences++
		case m.MessageType() != leaseActive || !bytes.Equal(m.ClientHWAddr, proofMAC(uint32(client))) || !m.ServerIdentifier().Equal(service.IP):
			r.t.Errorf("asked for %v of client %d, and %v says: %s", granted[client], client, from, m.Summary())
		case from.String() != service.String(): // kube-proxy has forgotten the query meanwhile, and a strict relay drops the answer
			r.silences++
		default:
			if r.answers++; !last.IsZero() {
				r.longest = max(r.longest, time.Since(last))
			}
			last, r.newest = time.Now(), max(r.newest, client)
		}
		r.mu.Unlock()
	}
}

// readAnswer4 returns nil if no answer comes within a second.
func readAnswer4(conn net.PacketConn, xid uint32) (*dhcpv4.DHCPv4, net.Addr) {
	_ = conn.SetReadDeadline(time.Now().Add(time.Second)) // if the socket is closed, so says ReadFrom
	for in := make([]byte, 1500); ; {
		n, from, err := conn.ReadFrom(in)
		if err != nil {
			return nil, nil
		}
		if m, err := dhcpv4.FromBytes(in[:n]); err == nil && binary.BigEndian.Uint32(m.TransactionID[:]) == xid {
			return m, from
		}
	}
}

// awaitNewLease waits for an answer with a lease that Kea grants from now on, and logs the figures since the last call.
func (r *kubernetesRelay) awaitNewLease(when string) {
	r.t.Helper()
	before := len(r.listGranted())
	clitest.Until(r.t, clitest.Deadline(r.t, kubernetesPatience), when+": the relay hears of a new lease", func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.newest > before
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	r.t.Logf("%s: %d leases; %d queries answered, %d not; at most %v between answers", when, len(r.granted), r.answers, r.silences, r.longest.Round(time.Millisecond))
	r.answers, r.silences, r.longest = 0, 0, 0
}
