package transport

import (
	"errors"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"time"
)

// patientSocket is a socket whose deadlines count from the last progress of its outgoing data.
//
// Raft's library sets one deadline for a whole message. On a slow line, a snapshot or a large batch of entries would miss that deadline, and
// begin again from zero, for ever. Our own writes are no measure of progress, because the kernel can buffer what the line carries in minutes.
type patientSocket struct {
	net.Conn
	idle              func() (d time.Duration, known bool) // returns how long the outgoing data has made no progress
	forRead, forWrite atomic.Int64                         // how far away each deadline was when it was set, in nanoseconds
}

func newPatientSocket(socket net.Conn) *patientSocket {
	return &patientSocket{Conn: socket, idle: func() (d time.Duration, known bool) {
		if s, ok := socket.(syscall.Conn); ok {
			if raw, err := s.SyscallConn(); err == nil {
				_ = raw.Control(func(fd uintptr) { d, known = idleTime(fd) }) // it fails only if the socket is closed
			}
		}
		return d, known
	}}
}

// SetDeadline implements net.Conn.
func (s *patientSocket) SetDeadline(t time.Time) error {
	return errors.Join(s.SetReadDeadline(t), s.SetWriteDeadline(t))
}

// SetReadDeadline implements net.Conn.
func (s *patientSocket) SetReadDeadline(t time.Time) error {
	s.forRead.Store(int64(time.Until(t)))
	return s.Conn.SetReadDeadline(t)
}

// SetWriteDeadline implements net.Conn.
func (s *patientSocket) SetWriteDeadline(t time.Time) error {
	s.forWrite.Store(int64(time.Until(t)))
	return s.Conn.SetWriteDeadline(t)
}

// Read reads an answer. It goes on waiting while the request is still on its way.
func (s *patientSocket) Read(b []byte) (int, error) {
	for {
		n, err := s.Conn.Read(b)
		if n > 0 || !s.extend(err, &s.forRead, s.Conn.SetReadDeadline) {
			return n, err
		}
	}
}

// Write writes b. It goes on while the peer receives data.
func (s *patientSocket) Write(b []byte) (written int, err error) {
	for {
		n, err := s.Conn.Write(b[written:])
		if written += n; !s.extend(err, &s.forWrite, s.Conn.SetWriteDeadline) {
			return written, err
		}
	}
}

// extend moves a deadline that has passed, if there was progress within the allowed time. It reports whether the caller must try again.
func (s *patientSocket) extend(err error, allowed *atomic.Int64, setDeadline func(time.Time) error) bool {
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return false
	}
	idle, known := s.idle()
	patience := time.Duration(allowed.Load())
	return known && idle < patience && setDeadline(time.Now().Add(patience-idle)) == nil
}
