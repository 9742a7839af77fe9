package porttest

import (
	"syscall"
	"testing"

	"github.com/leasehold/leasehold/internal/test/errtest"
)

// A local cluster reserves a port with a socket that is bound and does not listen. An ordinary listener does not notice that socket.
func TestReservedPortIsNotFree(t *testing.T) {
	at, err := FindFree()
	errtest.Must(t, err)
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	errtest.Must(t, err)
	defer syscall.Close(fd)
	errtest.Must(t, syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1))
	errtest.Must(t, syscall.Bind(fd, &syscall.SockaddrInet4{Port: int(at.Port()), Addr: at.Addr().As4()}))
	if checkFree(at) == nil {
		t.Errorf("%v is reserved, and counts as free", at)
	}
}
