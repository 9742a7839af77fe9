package node

import (
	"errors"
	"os"
	"syscall"
)

// freeBind lets a socket be bound to an address that the machine does not have. IP_FREEBIND works for IPv6 too.
func freeBind(_, _ string, raw syscall.RawConn) error {
	var failed error
	err := raw.Control(func(fd uintptr) { failed = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_IP, syscall.IP_FREEBIND, 1) })
	return errors.Join(err, os.NewSyscallError("setsockopt", failed))
}
