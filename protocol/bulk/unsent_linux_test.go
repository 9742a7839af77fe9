package bulk

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/leasehold/leasehold/internal/test/slowtest"
	"github.com/leasehold/leasehold/internal/test/waittest"
)

// Only a little of a long answer that nobody reads waits in the kernel, which may have to keep it for hundreds of vanished relays.
func TestStalledReaderHoldsLittleInTheKernel(t *testing.T) {
	slowtest.Skip(t)
	s := serve(t, large(t), Config{})
	w := dialWire(t, s.addr)
	w.send(lqMsg(1, lq(qLink, "2001:db8:ffff::1")))
	waittest.Until(t, "the server has given up the send buffer", func() bool { return s.unused.Load() > 0 })
	var waits uint32
	s.admission.each(func(c *conn) {
		err := control(c.socket.(*net.TCPConn), func(fd int) {
			info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
			if err != nil {
				t.Error(err)
				return
			}
			waits = info.Notsent_bytes
		})
		if err != nil {
			t.Error(err)
		}
	})
	if most := uint32(unsentOctets + 32<<10); waits == 0 || waits > most { // the kernel fills the last packet, of up to half a window
		t.Errorf("%d octets wait in the kernel, want some, and at most %d", waits, most)
	}
}
