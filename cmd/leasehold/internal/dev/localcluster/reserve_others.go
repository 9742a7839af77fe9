//go:build !linux

package localcluster

import (
	"io"
	"net"
	"net/netip"
)

// noReservation is an io.Closer that has nothing to release.
type noReservation struct{}

func (noReservation) Close() error { return nil }

// reservePort only checks that a TCP port is free. On systems other than Linux, the node could not listen on a reserved port.
func reservePort(a netip.AddrPort) (io.Closer, error) {
	l, err := net.Listen("tcp", a.String())
	if err != nil {
		return nil, err
	}
	return noReservation{}, l.Close()
}
