package datagram

import (
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// sendPatience is how long a Writer waits for space in a full send buffer. Then it drops the remaining datagrams, which UDP allows.
const sendPatience = 100 * time.Millisecond

// sendControlOctets is the space for IPV6_PKTINFO.
var sendControlOctets = unix.CmsgSpace(unix.SizeofInet6Pktinfo)

// Writer sends datagrams through one socket, many at a time.
type Writer struct {
	conn     socket
	raw      syscall.RawConn
	ipv4     bool
	n        int // the number of queued datagrams
	messages [Slots]mmsghdr
	names    [Slots]unix.RawSockaddrInet6
	vectors  [Slots]unix.Iovec
	control  [Slots][controlOctets]byte
	transmit func(fd uintptr) bool
	next     int // index of the first unsent datagram
	sent     int
	errno    unix.Errno
	full     bool // the send buffer was full
}

// NewWriter returns a Writer for a UDP socket. The Writer changes the socket's write deadline. The caller remains responsible for closing
// the socket.
func NewWriter(conn *net.UDPConn) (*Writer, error) { return newWriter(conn) }

// NewRawWriter returns a Writer that sends whole IP packets through a raw socket (IPPROTO_RAW). Outgoing.Octets must then begin with the
// IPv6 header, and the port must be 0. The caller remains responsible for closing the socket.
func NewRawWriter(conn *net.IPConn) (*Writer, error) { return newWriter(conn) }

// socket has the methods that a Writer needs from a connection.
type socket interface {
	syscall.Conn
	LocalAddr() net.Addr
	SetWriteDeadline(t time.Time) error
}

func newWriter(conn socket) (*Writer, error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, fmt.Errorf("send by %v: %w", conn.LocalAddr(), err)
	}
	out := &Writer{conn: conn, raw: raw}
	if at, ok := conn.LocalAddr().(*net.UDPAddr); ok {
		out.ipv4 = len(at.IP) == net.IPv4len
	}
	for i := range out.messages {
		h := &out.messages[i].header
		h.Name, h.Iov = (*byte)(unsafe.Pointer(&out.names[i])), &out.vectors[i]
		h.Namelen = unix.SizeofSockaddrInet6
		h.SetIovlen(1)
		c := (*unix.Cmsghdr)(unsafe.Pointer(&out.control[i][0]))
		c.Level, c.Type = unix.IPPROTO_IPV6, unix.IPV6_PKTINFO
		c.SetLen(unix.CmsgLen(unix.SizeofInet6Pktinfo))
		if out.ipv4 {
			h.Namelen, c.Level, c.Type = unix.SizeofSockaddrInet4, unix.IPPROTO_IP, unix.IP_PKTINFO
			c.SetLen(unix.CmsgLen(unix.SizeofInet4Pktinfo))
		}
	}
	out.transmit = func(fd uintptr) bool {
		n, _, errno := unix.RawSyscall6(unix.SYS_SENDMMSG, fd, uintptr(unsafe.Pointer(&out.messages[out.next])), uintptr(out.n-out.next), unix.MSG_DONTWAIT, 0, 0)
		out.sent, out.errno = int(n), errno
		if errno == unix.EAGAIN && !out.full {
			out.full = true
			// If setting the deadline fails, the write waits until the server stops.
			_ = out.conn.SetWriteDeadline(time.Now().Add(sendPatience))
		}
		return errno != unix.EAGAIN && errno != unix.EINTR
	}
	return out, nil
}

// Add queues a datagram for Flush, and reports whether the Writer is now full. r.Octets must not change until Flush is called.
func (out *Writer) Add(r Outgoing) (full bool) {
	i := out.n
	out.n++
	name, v := &out.names[i], &out.vectors[i]
	v.Base = &r.Octets[0]
	v.SetLen(len(r.Octets))
	h := &out.messages[i].header
	h.Control = &out.control[i][0]
	info, local := out.control[i][unix.CmsgLen(0):], r.Local.As16()
	if out.ipv4 { // routes choose the interface
		to := r.To.Addr.As16()
		*(*unix.RawSockaddrInet4)(unsafe.Pointer(name)) = unix.RawSockaddrInet4{Family: unix.AF_INET, Port: swapped(r.To.Port), Addr: [4]byte(to[12:])}
		h.SetControllen(unix.CmsgSpace(unix.SizeofInet4Pktinfo))
		copy(info[4:], local[12:]) // ipi_spec_dst
		return out.n == Slots
	}
	*name = unix.RawSockaddrInet6{Family: unix.AF_INET6, Port: swapped(r.To.Port), Addr: r.To.Addr.As16(), Scope_id: r.To.Scope}
	h.SetControllen(sendControlOctets)
	copy(info, local[:])
	binary.NativeEndian.PutUint32(info[16:], r.Interface)
	return out.n == Slots
}

// Flush sends the added datagrams. It returns how many datagrams and octets were sent, how many datagrams were lost, and the last error.
func (out *Writer) Flush() (sent, octets, lost int, err error) {
	for out.next = 0; out.next < out.n; {
		errWait := out.raw.Write(out.transmit)
		if out.full {
			out.full = false
			_ = out.conn.SetWriteDeadline(time.Time{}) // as above
		}
		switch {
		case errWait != nil: // the buffer is still full, or the socket is closed
			lost, err = lost+out.n-out.next, errWait
			out.next = out.n
		case out.errno == 0:
			for _, m := range out.messages[out.next : out.next+out.sent] {
				octets += int(m.octets)
			}
			sent += out.sent
			out.next += out.sent
		case out.unroute():
			// retry, and let the routing table choose the interface
		default:
			err = os.NewSyscallError("sendmmsg", out.errno)
			lost++
			out.next++
		}
	}
	out.n = 0
	clear(out.vectors[:]) // drop the references to the sent data
	return sent, octets, lost, err
}

// unroute allows the first unsent datagram to leave through any interface, if it was bound to one without a route to its destination. An
// answer leaves through the interface of its query (RFC 8415 18.3.10); but when routers are in between, the way back may be another. If a
// source address is given, Linux treats the interface as a preference anyway.
func (out *Writer) unroute() bool {
	if out.ipv4 || out.errno != unix.ENETUNREACH && out.errno != unix.EHOSTUNREACH || out.names[out.next].Scope_id != 0 {
		return false
	}
	iface := out.control[out.next][unix.CmsgLen(16) : unix.CmsgLen(16)+4]
	bound := binary.NativeEndian.Uint32(iface) != 0
	clear(iface)
	return bound
}
