// Package reply reads the DHCPv6 messages that reach this machine's relay, and pairs each reply of a server with the client's message that it answers. The
// package only observes: it sends nothing, and the relay program still gets the same packets.
package reply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"github.com/leasehold/leasehold/cmd/leasehold/internal/router/table"
)

const (
	relayPort     = 547 // RFC 8415 7.2
	udpHeader     = 8
	receiveBuffer = 8 << 20 // the requested size of the socket's buffer in octets; the kernel limits it to net.core.rmem_max
)

// Read calls "found" for each exchange in which a server grants a lease. Read runs until ctx ends, and then returns nil. It needs the capability CAP_NET_RAW.
//
// Read uses a raw socket, which gets only the packets that are addressed to this machine and have passed its firewall. A packet socket would also cost
// time for each packet that the router forwards.
func Read(ctx context.Context, found func(*table.Exchange)) error {
	socket, err := net.ListenIP("ip6:17", nil) // 17 is the protocol number of UDP
	if err != nil {
		return fmt.Errorf("open a raw socket: %w", err)
	}
	defer socket.Close()
	defer context.AfterFunc(ctx, func() { _ = socket.Close() })()
	conn := ipv6.NewPacketConn(socket)
	if err := configure(conn); err != nil {
		return fmt.Errorf("set up the raw socket: %w", err)
	}
	_ = socket.SetReadBuffer(receiveBuffer) // ignore an error: a smaller buffer is enough unless thousands of clients ask at once
	raw, err := socket.SyscallConn()
	if err != nil {
		return fmt.Errorf("set up the raw socket: %w", err)
	}
	m := newMatcher()
	for packet, control := make([]byte, 1<<16), ipv6.NewControlMessage(ipv6.FlagInterface); ; {
		n, source, index, err := receive(raw, packet, control)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			return fmt.Errorf("read from the raw socket: %w", err)
		case index == 0 || n < udpHeader: // the packet arrived before configure was called
			continue
		}
		if e := m.take(packet[udpHeader:n], source, arrival{index, time.Now()}); e != nil {
			found(e)
		}
	}
}

// receive waits for a packet, and returns its length, its source and the index of its interface. receive calls recvmsg directly, because package net would also
// look up the name of the interface. That lookup would list all interfaces again after each new PPP session.
func receive(raw syscall.RawConn, packet, control []byte) (n int, source netip.Addr, index int, err error) {
	var controlSize int
	var from unix.Sockaddr
	failed := raw.Read(func(fd uintptr) bool {
		n, controlSize, _, from, err = unix.Recvmsg(int(fd), packet, control, 0)
		return !errors.Is(err, unix.EAGAIN)
	})
	if err = cmp.Or(failed, err); err != nil {
		return 0, netip.Addr{}, 0, err
	}
	var parsed ipv6.ControlMessage
	err = parsed.Parse(control[:controlSize])
	return n, netip.AddrFrom16(from.(*unix.SockaddrInet6).Addr), parsed.IfIndex, err
}

// configure makes the socket receive only packets to the relay's UDP port, and report the interface on which each packet arrived.
func configure(conn *ipv6.PacketConn) error {
	const destinationPort = 2 // the offset of the destination port in the UDP header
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
