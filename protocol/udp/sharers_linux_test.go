package udp

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/leasehold/leasehold/cluster/clustertest/netlab"
)

// A DHCP server sets SO_REUSEPORT, too, so the kernel lets it share the port with a node of the same user.
func TestAnotherProgramAtThePort(t *testing.T) {
	host := netlab.New(t).Host("server")
	add(host, "2001:db8:547::99/64", netlab.Interface)
	for _, tc := range []struct {
		node, other    string
		refused, warns bool // when the other comes first, and when it comes later
	}{
		{"[::]:547", "[::]:547", true, true},
		{"[::]:547", "[2001:db8:547::99]:547", true, true},
		{"[2001:db8:547::99]:547", "[::]:547", true, true},
		{"[2001:db8:547::99]:547", "[ff02::1:2%" + netlab.Interface + "]:547", true, false},
		{"[2001:db8:547::99]:547", "[::1]:547", false, false},
		{"[::]:547", "[::]:546", false, false},
	} {
		err := host.Do(func() error {
			at, config := netip.MustParseAddrPort(tc.node), net.ListenConfig{Control: tune(false)}
			openOther := func() (net.PacketConn, error) {
				if other := netip.MustParseAddrPort(tc.other); other.Addr().IsMulticast() {
					i, _ := net.InterfaceByName(netlab.Interface)
					return listenGroup(allRelaysAndServers, 547, false, i.Index)
				}
				return config.ListenPacket(t.Context(), "udp6", tc.other)
			}
			other, err := openOther()
			if err != nil {
				return err
			}
			conns, err := Listen(t.Context(), at, 2, []string{netlab.Interface})
			if errors.Is(err, unix.EADDRINUSE) != tc.refused {
				t.Errorf("%+v: %v", tc, err)
			}
			other.Close()
			if err != nil {
				if conns, err = Listen(t.Context(), at, 2, []string{netlab.Interface}); err != nil {
					return err
				}
			}
			own, err := inodes(conns)
			for _, c := range conns {
				defer c.Close()
			}
			if err != nil {
				return err
			}
			if other, err = openOther(); err != nil {
				return err
			}
			defer other.Close()
			table, err := os.ReadFile("/proc/thread-self/net/udp6")
			if found := sharers(string(table), own); tc.warns != (len(found) > 0) || tc.warns && !slices.Equal(found, []netip.AddrPort{netip.MustParseAddrPort(tc.other)}) {
				t.Errorf("%+v: found %v", tc, found)
			}
			return err
		})
		if err != nil {
			t.Errorf("%+v: %v", tc, err)
		}
	}
}
