package starttls

import (
	"errors"
	"net"
	"syscall"
)

// ErrInjected is returned when unencrypted data arrived before the TLS handshake began. An attacker on the network path may have injected
// the data, hoping that it is treated as protected by TLS.
var ErrInjected = errors.New("data came before the TLS handshake began")

// Pending reports whether a socket has received data that was not read yet. Call it before a handshake: data that arrived before TLS must
// not be treated as protected. Pending returns false for a socket that cannot be checked, such as a pipe in a test.
func Pending(socket net.Conn) bool {
	s, ok := socket.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return false // closed: the next read reports it
	}
	pending := false
	err = raw.Control(func(fd uintptr) { pending = unread(fd) > 0 })
	return err == nil && pending
}
