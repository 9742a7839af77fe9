// Package loopback reserves ports for servers on this machine that start later, or restart. Reservations hold between processes.
package loopback

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
)

// The ports are below the kernel's range of ephemeral ports, so that no outgoing connection takes the port of a server while it restarts.
const (
	firstPort = 10240
	lastPort  = 32767
)

// ReserveAny reserves a random port of host, as Reserve does, and returns its address.
func ReserveAny(host netip.Addr) (a netip.AddrPort, held io.Closer, err error) {
	for range 500 {
		a = netip.AddrPortFrom(host, uint16(firstPort+rand.IntN(lastPort-firstPort+1)))
		if held, err = Reserve(a); err == nil {
			return a, held, nil
		}
	}
	return netip.AddrPort{}, nil, fmt.Errorf("find a port on %s that is free for TCP and UDP: %w", host, err)
}

// Reserve reserves a port until held is closed. It fails if the port is reserved, or in use for TCP or UDP.
// On systems other than Linux, it only checks that the port is free.
func Reserve(a netip.AddrPort) (held io.Closer, err error) {
	if held, err = holdPort(a); err != nil {
		return nil, err
	}
	udp, err := net.ListenPacket("udp", a.String())
	if err == nil {
		err = udp.Close()
	}
	if err != nil {
		return nil, errors.Join(err, held.Close())
	}
	return held, nil
}
