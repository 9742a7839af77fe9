package datagram

import (
	"net"
	"net/netip"
)

// PortableReader is a Reader for any net.PacketConn whose addresses are *net.UDPAddr. It reads one datagram at a time.
type PortableReader struct {
	conn   net.PacketConn
	buffer [MaxOctets]byte
	last   Datagram
}

// NewPortableReader returns a PortableReader. The caller remains responsible for closing conn.
func NewPortableReader(conn net.PacketConn) *PortableReader { return &PortableReader{conn: conn} }

// Read waits for one datagram.
func (in *PortableReader) Read() (int, error) {
	n, sender, err := in.conn.ReadFrom(in.buffer[:])
	if err != nil {
		return 0, err
	}
	from := sender.(*net.UDPAddr).AddrPort()
	in.last = Datagram{Octets: in.buffer[:n:n], From: Endpoint{Addr: from.Addr().WithZone(""), Port: from.Port()}, Local: netip.IPv6Unspecified()}
	if at, ok := in.conn.LocalAddr().(*net.UDPAddr); ok && from.Addr().Is4() {
		in.last.Local = at.AddrPort().Addr().Unmap()
	}
	return 1, nil
}

// At returns the datagram that the last Read received.
func (in *PortableReader) At(int) Datagram { return in.last }

// Overflow is always 0: a net.PacketConn does not report dropped datagrams.
func (in *PortableReader) Overflow() uint32 { return 0 }

// PortableWriter is a Writer for any net.PacketConn that takes a *net.UDPAddr. It ignores Outgoing.Local and Outgoing.Interface.
type PortableWriter struct {
	conn    net.PacketConn
	waiting []Outgoing
}

// NewPortableWriter returns a PortableWriter. The caller remains responsible for closing conn.
func NewPortableWriter(conn net.PacketConn) *PortableWriter { return &PortableWriter{conn: conn} }

// Add queues a datagram for Flush, and reports whether the Writer is now full. r.Octets must not change until Flush is called.
func (out *PortableWriter) Add(r Outgoing) (full bool) {
	out.waiting = append(out.waiting, r)
	return len(out.waiting) == Slots
}

// Flush sends the queued datagrams. It returns how many datagrams and octets were sent, how many datagrams were lost, and the last error.
func (out *PortableWriter) Flush() (sent, octets, lost int, err error) {
	for _, r := range out.waiting {
		n, failed := out.conn.WriteTo(r.Octets, net.UDPAddrFromAddrPort(netip.AddrPortFrom(r.To.Addr, r.To.Port)))
		if failed != nil {
			lost, err = lost+1, failed
			continue
		}
		sent, octets = sent+1, octets+n
	}
	out.waiting = out.waiting[:0]
	return sent, octets, lost, err
}
