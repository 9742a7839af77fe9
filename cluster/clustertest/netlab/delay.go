//go:build linux

package netlab

import (
	"encoding/binary"
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Delay adds the latency d to every frame between the hosts, in each direction, until the test ends. Not every kernel has netem, so
// these frames bypass the bridge, and the test process forwards them. As a result, Cut has no effect between these hosts.
func (l *Lab) Delay(d time.Duration, hosts ...*Host) {
	l.tb.Helper()
	var carrying sync.WaitGroup
	l.tb.Cleanup(carrying.Wait)
	ports := make([]*os.File, len(hosts))
	for i, h := range hosts {
		if err := (&Host{Name: bridge, namespace: l.wires}).Do(func() (err error) { ports[i], err = tap(h.port); return err }); err != nil {
			l.tb.Fatalf("read the frames of %s: %v", h.Name, err)
		}
		l.tb.Cleanup(func() { ports[i].Close() })
		for _, other := range hosts[:i] {
			l.CutBoth(h, other)
		}
	}
	type frame struct {
		octets []byte
		due    time.Time
	}
	for _, from := range ports {
		wire := make(chan frame, 1<<14)
		carrying.Go(func() {
			defer close(wire)
			b := make([]byte, 1<<17) // large enough for TCP segments that the kernel has coalesced
			for n, err := from.Read(b); err == nil; n, err = from.Read(b) {
				wire <- frame{slices.Clone(b[:n]), time.Now().Add(d)}
			}
		})
		carrying.Go(func() {
			for f := range wire {
				<-time.After(time.Until(f.due))
				for _, to := range ports { // like a hub: hosts ignore frames for other hosts
					if to != from {
						_, _ = to.Write(f.octets) // a wire may lose a frame
					}
				}
			}
		})
	}
}

// tap opens a packet socket that receives an interface's incoming frames, and sends frames on that interface (packet(7)).
func tap(name string) (*os.File, error) {
	port, err := net.InterfaceByName(name)
	if err != nil {
		return nil, err
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	all := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ALL))
	err = errors.Join(
		unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_VNET_HDR, 1), // says which checksum is not computed yet
		unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1),
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 8<<20),
		unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: all, Ifindex: port.Index}))
	if err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), name), nil
}
