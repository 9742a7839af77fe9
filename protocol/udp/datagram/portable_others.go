//go:build !linux

package datagram

import (
	"errors"
	"net"
)

// On systems other than Linux each datagram needs a system call, and leaves from the address that the routes select: enough for a test.

// Reader reads datagrams from one socket.
type Reader = PortableReader

// NewReader makes a Reader for a UDP socket.
func NewReader(conn *net.UDPConn) (*Reader, error) { return NewPortableReader(conn), nil }

// Writer sends datagrams through one socket.
type Writer = PortableWriter

// NewWriter makes a Writer for a UDP socket.
func NewWriter(conn *net.UDPConn) (*Writer, error) { return NewPortableWriter(conn), nil }

// NewRawWriter is not available on this system: the error is errors.ErrUnsupported.
func NewRawWriter(*net.IPConn) (*Writer, error) { return nil, errors.ErrUnsupported }
