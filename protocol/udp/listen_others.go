//go:build !linux

package udp

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
)

// Systems other than Linux get one socket, and answers are not fragmented for the smallest link: enough for a test.

// Listen opens one UDP socket for queries at the given address. Multicast is supported only on Linux, so Listen returns an error if the
// argument multicast lists any interface.
func Listen(ctx context.Context, address netip.AddrPort, _ int, multicast []string) ([]*net.UDPConn, error) {
	if len(multicast) > 0 {
		return nil, errors.New("multicast is answered on Linux only")
	}
	c, err := (&net.ListenConfig{}).ListenPacket(ctx, "udp6", address.String())
	if err != nil {
		return nil, fmt.Errorf("listen for leasequery over UDP: %w", err)
	}
	return []*net.UDPConn{c.(*net.UDPConn)}, nil
}

// ListenIPv4 opens the UDP socket for DHCPv4 queries.
func ListenIPv4(ctx context.Context, address netip.AddrPort) (*net.UDPConn, error) {
	c, err := (&net.ListenConfig{}).ListenPacket(ctx, "udp4", address.String())
	if err != nil {
		return nil, fmt.Errorf("listen for DHCPv4 leasequery over UDP: %w", err)
	}
	return c.(*net.UDPConn), nil
}

// OpenRaw is not available on this system: the error wraps errors.ErrUnsupported.
func OpenRaw(context.Context) (*net.IPConn, error) {
	return nil, fmt.Errorf("open a raw socket for fragments: %w", errors.ErrUnsupported)
}

// followInterfaces has nothing to do: multicast is answered on Linux only.
func (s *Server) followInterfaces([]*net.UDPConn) func(context.Context) {
	return func(context.Context) {}
}

// ListenFreeBind is the same as Listen on systems other than Linux: the address must already be assigned to this machine.
func ListenFreeBind(ctx context.Context, address netip.AddrPort, sockets int, multicast []string) ([]*net.UDPConn, error) {
	return Listen(ctx, address, sockets, multicast)
}

// watchSharers has nothing to do: the one socket does not share its address.
func (s *Server) watchSharers(context.Context, []*net.UDPConn) {}
