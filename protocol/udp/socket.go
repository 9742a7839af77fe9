package udp

import (
	"net"

	"github.com/leasehold/leasehold/protocol/udp/datagram"
)

// reader is a datagram.Reader or a datagram.PortableReader.
type reader interface {
	Read() (int, error)
	At(i int) datagram.Datagram
	Overflow() uint32
}

// writer is a datagram.Writer or a datagram.PortableWriter.
type writer interface {
	Add(datagram.Outgoing) (full bool)
	Flush() (sent, octets, lost int, err error)
}

func newReader(conn net.PacketConn) (reader, error) {
	if socket, ok := conn.(*net.UDPConn); ok {
		return datagram.NewReader(socket)
	}
	return datagram.NewPortableReader(conn), nil
}

func newWriter(conn net.PacketConn) (writer, error) {
	if socket, ok := conn.(*net.UDPConn); ok {
		return datagram.NewWriter(socket)
	}
	return datagram.NewPortableWriter(conn), nil
}

// systemSockets returns those of conns that are sockets of the kernel.
func systemSockets(conns []net.PacketConn) (sockets []*net.UDPConn) {
	for _, c := range conns {
		if socket, ok := c.(*net.UDPConn); ok {
			sockets = append(sockets, socket)
		}
	}
	return sockets
}
