// Package porttest finds ports for the servers that tests start. It avoids the ports that a local cluster has reserved for a stopped node.
package porttest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"syscall"
)

// FindFree returns a loopback address whose port is free for TCP and UDP. The port is below the kernel's ephemeral range, so the
// kernel does not assign it to another socket while its server is stopped.
func FindFree() (netip.AddrPort, error) {
	var last error
	for range 500 {
		at := netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), uint16(10240+rand.IntN(32768-10240)))
		if last = checkFree(at); last == nil {
			return at, nil
		}
	}
	return netip.AddrPort{}, fmt.Errorf("find a free port: %w", last)
}

// checkFree binds the port without SO_REUSEADDR, so that a port which is only bound counts as in use.
func checkFree(at netip.AddrPort) error {
	alone := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) (err error) {
		if failed := raw.Control(func(fd uintptr) { err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 0) }); failed != nil {
			err = failed
		}
		return err
	}}
	tcp, err := alone.Listen(context.Background(), "tcp", at.String())
	if err != nil {
		return err
	}
	udp, err := alone.ListenPacket(context.Background(), "udp", at.String())
	if err == nil {
		err = udp.Close()
	}
	return errors.Join(err, tcp.Close())
}
