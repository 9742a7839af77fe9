package loopback

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
)

// holdPort reserves a TCP port with a socket that is bound to the port but does not listen. A program that uses SO_REUSEADDR, as Go does, can
// still listen there. The reserving socket uses SO_REUSEADDR too, so that connections in TIME-WAIT, as after a restart, do not block it. That
// option would let two programs reserve the same port. To prevent this, the reservation also holds an abstract unix socket that is named after the
// port. The name lacks the host, because a server may listen on all hosts.
func holdPort(a netip.AddrPort) (io.Closer, error) {
	name, err := net.Listen("unix", fmt.Sprint("@leasehold port ", a.Port()))
	if err != nil {
		return nil, fmt.Errorf("hold port %v: %w", a, err)
	}
	port, err := bind(a)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("hold port %v: %w", a, err), name.Close())
	}
	return reservation{port, name}, nil
}

func bind(a netip.AddrPort) (io.Closer, error) {
	family, to := syscall.AF_INET6, syscall.Sockaddr(&syscall.SockaddrInet6{Port: int(a.Port()), Addr: a.Addr().As16()})
	if a.Addr().Is4() {
		family, to = syscall.AF_INET, &syscall.SockaddrInet4{Port: int(a.Port()), Addr: a.Addr().As4()}
	}
	fd, err := syscall.Socket(family, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open a socket: %w", err)
	}
	port := os.NewFile(uintptr(fd), "held port")
	err = syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	if err == nil {
		err = syscall.Bind(fd, to)
	}
	if err != nil {
		return nil, errors.Join(err, port.Close())
	}
	return port, nil
}

// reservation is a reserved port, and the unix socket that is named after it.
type reservation struct{ port, name io.Closer }

// Close gives the port up, so that other programs can reserve it.
func (h reservation) Close() error { return errors.Join(h.port.Close(), h.name.Close()) }
