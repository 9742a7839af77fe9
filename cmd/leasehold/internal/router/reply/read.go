// Package reply reads the DHCPv6 messages that reach this machine's relay, and pairs each reply of a server with the client's message that it
// answers. It is no relay: it sends nothing, and the relay program gets the same packets.
package reply

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/net/ipv6"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
)

const (
	relayPort     = 547 // RFC 8415 7.2
	udpHeader     = 8
	receiveBuffer = 8 << 20 // octets, if net.core.rmem_max allows it
)

// Read calls found for each exchange in which a server grants a lease, until ctx ends. It then returns nil. It needs CAP_NET_RAW.
//
// A raw socket gets only the packets that are addressed to this machine and have passed its firewall. A packet socket would also cost time for
// each packet that the router forwards.
func Read(ctx context.Context, found func(*table.Exchange)) error {
	socket, err := net.ListenIP("ip6:17", nil) // UDP
	if err != nil {
		return fmt.Errorf("open a raw socket: %w", err)
	}
	defer socket.Close()
	defer context.AfterFunc(ctx, func() { _ = socket.Close() })()
	conn := ipv6.NewPacketConn(socket)
	if err := configure(conn); err != nil {
		return fmt.Errorf("set up the raw socket: %w", err)
	}
	_ = socket.SetReadBuffer(receiveBuffer) // a smaller one is enough unless thousands ask at once
	m := newMatcher()
	for packet := make([]byte, 1<<16); ; {
		n, control, from, err := conn.ReadFrom(packet)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			return fmt.Errorf("read from the raw socket: %w", err)
		case control == nil || n < udpHeader: // it has come before configure
			continue
		}
		source, _ := netip.AddrFromSlice(from.(*net.IPAddr).IP)
		if e := m.take(packet[udpHeader:n], source, arrival{control.IfIndex, time.Now()}); e != nil {
			found(e)
		}
	}
}

// configure asks for the packets to the relay's port, each with its interface.
func configure(conn *ipv6.PacketConn) error {
	const destinationPort = 2 // its offset in the UDP header
	filter, err := bpf.Assemble([]bpf.Instruction{
		bpf.LoadAbsolute{Off: destinationPort, Size: 2}, bpf.JumpIf{Val: relayPort, SkipFalse: 1}, bpf.RetConstant{Val: 1<<32 - 1}, bpf.RetConstant{},
	})
	if err != nil {
		return err
	}
	if err := conn.SetBPF(filter); err != nil {
		return err
	}
	return conn.SetControlMessage(ipv6.FlagInterface, true)
}
