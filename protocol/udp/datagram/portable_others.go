//go:build !linux

package datagram

import (
	"errors"
	"net"
	"net/netip"
)

// On systems other than Linux each datagram needs a system call, and leaves from the address that the routes select: enough for a test.

// Reader reads datagrams from one socket.
type Reader struct {
	conn   *net.UDPConn
	buffer [MaxOctets]byte
	last   Datagram
}

// NewReader makes a Reader for a UDP socket.
func NewReader(conn *net.UDPConn) (*Reader, error) { return &Reader{conn: conn}, nil }

// Read waits for one datagram.
func (in *Reader) Read() (int, error) {
	n, from, err := in.conn.ReadFromUDPAddrPort(in.buffer[:])
	if err != nil {
		return 0, err
	}
	in.last = Datagram{Octets: in.buffer[:n:n], From: Endpoint{Addr: from.Addr().WithZone(""), Port: from.Port()}, Local: netip.IPv6Unspecified()}
	if at, ok := in.conn.LocalAddr().(*net.UDPAddr); ok && from.Addr().Is4() {
		in.last.Local = at.AddrPort().Addr().Unmap()
	}
	return 1, nil
}

// At returns the datagram that the last Read received.
func (in *Reader) At(int) Datagram { return in.last }

// Overflow is always 0: this system does not report dropped datagrams.
func (in *Reader) Overflow() uint32 { return 0 }

// Writer sends datagrams through one socket.
type Writer struct {
	conn    *net.UDPConn
	waiting []Outgoing
}

// NewWriter makes a Writer for a UDP socket.
func NewWriter(conn *net.UDPConn) (*Writer, error) { return &Writer{conn: conn}, nil }

// NewRawWriter is not available on this system: the error is errors.ErrUnsupported.
func NewRawWriter(*net.IPConn) (*Writer, error) { return nil, errors.ErrUnsupported }

// Add queues a datagram for Flush, and reports whether the Writer is now full. r.Octets must not change until Flush is called.
func (out *Writer) Add(r Outgoing) (full bool) {
	out.waiting = append(out.waiting, r)
	return len(out.waiting) == Slots
}

// Flush sends the queued datagrams. It returns how many datagrams and octets were sent, how many datagrams were lost, and the last error.
func (out *Writer) Flush() (sent, octets, lost int, err error) {
	for _, r := range out.waiting {
		n, failed := out.conn.WriteToUDPAddrPort(r.Octets, netip.AddrPortFrom(r.To.Addr, r.To.Port))
		if failed != nil {
			lost, err = lost+1, failed
			continue
		}
		sent, octets = sent+1, octets+n
	}
	out.waiting = out.waiting[:0]
	return sent, octets, lost, err
}
