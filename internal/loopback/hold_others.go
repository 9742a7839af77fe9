//go:build !linux

package loopback

import (
	"io"
	"net"
	"net/netip"
)

// noReservation is an io.Closer that has nothing to release.
type noReservation struct{}

func (noReservation) Close() error { return nil }

// holdPort only checks that a TCP port is free. On systems other than Linux, a server could not listen on a reserved port.
func holdPort(a netip.AddrPort) (io.Closer, error) {
	l, err := net.Listen("tcp", a.String())
	if err != nil {
		return nil, err
	}
	return noReservation{}, l.Close()
}
