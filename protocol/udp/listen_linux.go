package udp

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

const (
	// receiveBuffer is SO_RCVBUF, in octets. It holds a burst of queries while the server waits for a view.
	receiveBuffer = 4 << 20
	// ipv6MulticastAll is IPV6_MULTICAST_ALL. Set to 0, it blocks datagrams for groups that only other sockets have joined.
	ipv6MulticastAll = 29
)

// Listen opens UDP sockets at the given address. The argument "sockets" is the number of sockets; 0 means one socket for each CPU. The
// sockets share the address (SO_REUSEPORT), so that the kernel distributes requestors among them. Port 0 means any free port. The argument
// multicast lists interface names. On each of these interfaces, Listen also joins the multicast groups All_DHCP_Relay_Agents_and_Servers
// and All_DHCP_Servers, with separate sockets. If another program has a socket at any of these addresses, the error wraps
// syscall.EADDRINUSE.
func Listen(ctx context.Context, address netip.AddrPort, sockets int, multicast []string) ([]*net.UDPConn, error) {
	return listen(ctx, address, sockets, multicast, false)
}

// ListenFreeBind is like Listen, but the address does not have to be assigned to this machine yet (IP_FREEBIND). Use it for a virtual
// address.
func ListenFreeBind(ctx context.Context, address netip.AddrPort, sockets int, multicast []string) ([]*net.UDPConn, error) {
	return listen(ctx, address, sockets, multicast, true)
}

func listen(ctx context.Context, address netip.AddrPort, sockets int, multicast []string, freeBind bool) (conns []*net.UDPConn, err error) {
	if !address.Addr().Is6() || address.Addr().Is4In6() {
		return nil, fmt.Errorf("listen for leasequery over UDP: %v is not an IPv6 address (RFC 5007)", address.Addr())
	}
	if err := checkAllFree(address, multicast); err != nil {
		return nil, fmt.Errorf("listen for leasequery over UDP: %w", err)
	}
	defer func() {
		if err != nil {
			for _, c := range conns {
				err = errors.Join(err, c.Close())
			}
			conns = nil
		}
	}()
	if sockets <= 0 {
		sockets = runtime.GOMAXPROCS(0)
	}
	open := func(at netip.AddrPort) (*net.UDPConn, error) {
		l := net.ListenConfig{Control: tune(freeBind)}
		c, err := l.ListenPacket(ctx, "udp6", at.String())
		if err != nil {
			return nil, fmt.Errorf("listen for leasequery over UDP: %w", err)
		}
		udp := c.(*net.UDPConn)
		conns = append(conns, udp)
		return udp, nil
	}
	for range sockets {
		c, err := open(address)
		if err != nil {
			return conns, err
		}
		address = netip.AddrPortFrom(address.Addr(), c.LocalAddr().(*net.UDPAddr).AddrPort().Port())
	}
	groups, err := listenGroups(address.Port(), multicast, freeBind)
	return append(conns, groups...), err
}

// ListenIPv4 opens the UDP socket for DHCPv4 queries. The address does not have to be assigned to this machine yet. There is only one
// socket, and it does not share its port. With SO_REUSEADDR or SO_REUSEPORT, it could bind to the port of a running DHCP server, and would
// then receive messages that are meant for that server. The error wraps syscall.EADDRINUSE if another program uses the port at this address
// or at the wildcard address.
func ListenIPv4(ctx context.Context, address netip.AddrPort) (*net.UDPConn, error) {
	l := net.ListenConfig{Control: func(network, address string, raw syscall.RawConn) error {
		var err error // Go allows broadcasts, and a giaddr may be the broadcast address of a requestor's subnet
		reached := raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_BROADCAST, 0) })
		return errors.Join(reached, err, tune(true)(network, address, raw))
	}}
	c, err := l.ListenPacket(ctx, "udp4", address.String())
	if err != nil {
		return nil, fmt.Errorf("listen for DHCPv4 leasequery over UDP: %w", err)
	}
	return c.(*net.UDPConn), nil
}

// OpenRaw opens the raw socket for Config.Raw, through which the server sends the fragments of large answers. It needs CAP_NET_RAW; without
// that capability the error wraps os.ErrPermission.
func OpenRaw(ctx context.Context) (*net.IPConn, error) {
	c, err := (&net.ListenConfig{}).ListenPacket(ctx, "ip6:"+strconv.Itoa(unix.IPPROTO_RAW), "::")
	if err != nil {
		return nil, fmt.Errorf("open a raw socket for fragments: %w", err)
	}
	return c.(*net.IPConn), nil
}

// tune returns the Control function that sets the options of a UDP socket before it is bound.
func tune(freeBind bool) func(_, _ string, raw syscall.RawConn) error {
	return func(network, _ string, raw syscall.RawConn) error {
		var failed error
		err := raw.Control(func(fd uintptr) { failed = tuneSocket(int(fd), network, freeBind) })
		return errors.Join(err, failed)
	}
}

func tuneSocket(fd int, network string, freeBind bool) (failed error) {
	set := func(level, option, value int, what string, unless ...error) {
		if err := unix.SetsockoptInt(fd, level, option, value); err != nil && failed == nil && !slices.Contains(unless, err) {
			failed = fmt.Errorf("set %s: %w", what, err)
		}
	}
	if freeBind { // also for multicast: its answers leave from the node's address
		set(unix.IPPROTO_IP, unix.IP_FREEBIND, 1, "IP_FREEBIND")
	}
	// Some sandboxes and emulators of Linux do not know IPV6_MULTICAST_ALL and SO_RXQ_OVFL. Without them, a node also gets datagrams for
	// groups that other programs have joined, and cannot count the datagrams that the kernel drops.
	if network == "udp4" {
		set(unix.IPPROTO_IP, unix.IP_PKTINFO, 1, "IP_PKTINFO")
	} else {
		set(unix.SOL_SOCKET, unix.SO_REUSEPORT, 1, "SO_REUSEPORT")
		set(unix.IPPROTO_IPV6, unix.IPV6_V6ONLY, 1, "IPV6_V6ONLY")
		set(unix.IPPROTO_IPV6, unix.IPV6_RECVPKTINFO, 1, "IPV6_RECVPKTINFO")
		set(unix.IPPROTO_IPV6, unix.IPV6_MTU, minMTU, "IPV6_MTU")
		set(unix.IPPROTO_IPV6, ipv6MulticastAll, 0, "IPV6_MULTICAST_ALL", unix.ENOPROTOOPT)
	}
	set(unix.SOL_SOCKET, unix.SO_RXQ_OVFL, 1, "SO_RXQ_OVFL", unix.ENOPROTOOPT)
	if unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, receiveBuffer) != nil { // only root may exceed the system's limit
		set(unix.SOL_SOCKET, unix.SO_RCVBUF, receiveBuffer, "SO_RCVBUF")
	}
	return failed
}
