package datagram

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The standard library has no call that receives many datagrams at once, and that of golang.org/x/net allocates an address for each. So
// this package calls recvmmsg(2) and sendmmsg(2) itself, with memory that is prepared once.
//
// The calls are raw, because they never wait (MSG_DONTWAIT). With 64 datagrams they take so long that Go's scheduler would take them for
// blocked, and wake another thread each time: that cost a sixth of the answers.

// mmsghdr is struct mmsghdr of recvmmsg(2).
type mmsghdr struct {
	header unix.Msghdr
	octets uint32
}

// controlOctets is the space for the control messages of one datagram: IPV6_PKTINFO or IP_PKTINFO, and SO_RXQ_OVFL.
const controlOctets = 96

// Reader reads datagrams from one socket, many at a time.
type Reader struct {
	raw      syscall.RawConn
	messages [Slots]mmsghdr
	names    [Slots]unix.RawSockaddrInet6
	vectors  [Slots]unix.Iovec
	control  [Slots][controlOctets]byte
	buffer   []byte // MaxOctets octets for each slot
	receive  func(fd uintptr) bool
	got      int
	errno    unix.Errno
	overflow uint32
}

// NewReader returns a Reader for a UDP socket. The caller remains responsible for closing the socket.
func NewReader(conn *net.UDPConn) (*Reader, error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, fmt.Errorf("read from %v: %w", conn.LocalAddr(), err)
	}
	in := &Reader{raw: raw, buffer: make([]byte, Slots*MaxOctets)}
	for i := range in.messages {
		in.vectors[i].Base = &in.buffer[i*MaxOctets]
		in.vectors[i].SetLen(MaxOctets)
		h := &in.messages[i].header
		h.Name, h.Iov, h.Control = (*byte)(unsafe.Pointer(&in.names[i])), &in.vectors[i], &in.control[i][0]
		h.SetIovlen(1)
	}
	in.receive = func(fd uintptr) bool {
		n, _, errno := unix.RawSyscall6(unix.SYS_RECVMMSG, fd, uintptr(unsafe.Pointer(&in.messages[0])), Slots, unix.MSG_DONTWAIT, 0, 0)
		in.got, in.errno = int(n), errno
		return errno != unix.EAGAIN && errno != unix.EINTR
	}
	return in, nil
}

// Read waits for datagrams and returns how many it has received. Use At to get each one. The error wraps os.ErrDeadlineExceeded,
// net.ErrClosed or a system call error.
func (in *Reader) Read() (int, error) {
	for i := range in.messages {
		h := &in.messages[i].header
		h.Namelen = unix.SizeofSockaddrInet6
		h.SetControllen(controlOctets)
		h.Flags = 0
	}
	if err := in.raw.Read(in.receive); err != nil {
		return 0, err
	}
	if in.errno != 0 {
		return 0, os.NewSyscallError("recvmmsg", in.errno)
	}
	return in.got, nil
}

// At returns one of the datagrams that the last Read received.
func (in *Reader) At(i int) Datagram {
	m, name := &in.messages[i], &in.names[i]
	d := Datagram{
		Octets:    in.buffer[i*MaxOctets:][:m.octets:m.octets],
		From:      Endpoint{Addr: netip.AddrFrom16(name.Addr), Port: swapped(name.Port), Scope: name.Scope_id},
		Local:     netip.IPv6Unspecified(),
		Truncated: m.header.Flags&unix.MSG_TRUNC != 0,
	}
	if name.Family == unix.AF_INET {
		d.From.Addr, d.From.Scope = netip.AddrFrom4((*unix.RawSockaddrInet4)(unsafe.Pointer(name)).Addr), 0
	}
	in.ancillary(in.control[i][:m.header.Controllen], &d)
	return d
}

// Overflow returns the number of datagrams that the kernel has dropped because the socket's buffer was full, modulo 2^32. The kernel
// reports this counter with each datagram, and Overflow returns the value from the most recent call of At. The socket option SO_RXQ_OVFL
// must be set.
func (in *Reader) Overflow() uint32 { return in.overflow }

// ancillary reads the control messages that came with a datagram.
func (in *Reader) ancillary(b []byte, d *Datagram) {
	for len(b) >= unix.SizeofCmsghdr {
		h := (*unix.Cmsghdr)(unsafe.Pointer(&b[0]))
		n := int(h.Len)
		if n < unix.SizeofCmsghdr || n > len(b) {
			return
		}
		data := b[unix.CmsgLen(0):n]
		switch {
		case h.Level == unix.IPPROTO_IPV6 && h.Type == unix.IPV6_PKTINFO && len(data) >= unix.SizeofInet6Pktinfo:
			d.Local = netip.AddrFrom16([16]byte(data))
			d.Interface = binary.NativeEndian.Uint32(data[16:])
		case h.Level == unix.IPPROTO_IP && h.Type == unix.IP_PKTINFO && len(data) >= unix.SizeofInet4Pktinfo:
			d.Local = netip.AddrFrom4([4]byte(data[4:])) // ipi_spec_dst
			d.Interface = binary.NativeEndian.Uint32(data)
		case h.Level == unix.SOL_SOCKET && h.Type == unix.SO_RXQ_OVFL && len(data) >= 4:
			in.overflow = binary.NativeEndian.Uint32(data)
		}
		b = b[min(len(b), unix.CmsgSpace(n-unix.CmsgLen(0))):]
	}
}

// swapped converts the port of a datagram between the byte order of this machine and that of the network.
func swapped(port uint16) uint16 {
	var b [2]byte
	binary.NativeEndian.PutUint16(b[:], port)
	return binary.BigEndian.Uint16(b[:])
}
