package udp

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// The sockets of a node share their address by SO_REUSEPORT. The kernel then admits every other program of the same user that sets this
// option, as DHCP servers and relay agents do, and gives each datagram to only one of them. So a node checks that its addresses are free
// before it listens, and warns of programs that come later.

// sharersInterval is how often the server looks for other programs at its port.
const sharersInterval = 2 * time.Second

// checkFree returns an error that wraps EADDRINUSE if any socket has the address, or one that overlaps it.
func checkFree(at netip.AddrPort, zone int) error {
	if at.Port() == 0 {
		return nil
	}
	fd, err := unix.Socket(unix.AF_INET6, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return os.NewSyscallError("socket", err)
	}
	defer unix.Close(fd) // it was never used
	for _, option := range [][2]int{{unix.IPPROTO_IPV6, unix.IPV6_V6ONLY}, {unix.IPPROTO_IP, unix.IP_FREEBIND}} {
		if err := unix.SetsockoptInt(fd, option[0], option[1], 1); err != nil {
			return os.NewSyscallError("setsockopt", err)
		}
	}
	if err := unix.Bind(fd, &unix.SockaddrInet6{Port: int(at.Port()), Addr: at.Addr().As16(), ZoneId: uint32(zone)}); err != nil {
		return fmt.Errorf("bind %v: %w", at, err)
	}
	return nil
}

// checkAllFree is checkFree for all addresses that Listen binds. Listen itself reports an interface that does not exist.
func checkAllFree(address netip.AddrPort, multicast []string) error {
	zone, _ := strconv.Atoi(address.Addr().Zone())
	if i, err := net.InterfaceByName(address.Addr().Zone()); err == nil {
		zone = i.Index
	}
	err := checkFree(address, zone)
	for _, name := range multicast {
		for _, group := range []netip.Addr{allRelaysAndServers, allServers} {
			if i, missing := net.InterfaceByName(name); err == nil && missing == nil {
				err = checkFree(netip.AddrPortFrom(group, address.Port()), i.Index)
			}
		}
	}
	return err
}

// watchSharers warns when another program opens a socket that overlaps one of the server's, until ctx ends.
func (s *Server) watchSharers(ctx context.Context, sockets []*net.UDPConn) {
	own, err := inodes(sockets)
	if err != nil || len(own) == 0 {
		return // a closed socket is reported by its reader
	}
	tick := time.NewTicker(sharersInterval)
	defer tick.Stop()
	var known []netip.AddrPort
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		table, err := os.ReadFile("/proc/self/net/udp6")
		if err != nil {
			s.log.Debug("cannot look for other programs at the UDP port", "error", err)
			continue
		}
		now := sharers(string(table), own)
		if slices.ContainsFunc(now, func(at netip.AddrPort) bool { return !slices.Contains(known, at) }) {
			s.log.Warn("another program has opened the node's UDP port: DHCP clients' messages may arrive at the node and get no answer, or "+
				"leasequeries at that program; if it is a DHCP server or relay, set udp.enabled: false, or give each an address of its own", "addresses", now)
		}
		known = now
	}
}

// inodes returns the addresses of sockets by their inodes.
func inodes(sockets []*net.UDPConn) (map[uint64]netip.AddrPort, error) {
	own := map[uint64]netip.AddrPort{}
	for _, c := range sockets {
		var stat unix.Stat_t
		if err := control(c, func(fd int) error { return unix.Fstat(fd, &stat) }); err != nil {
			return nil, err
		}
		own[stat.Ino] = c.LocalAddr().(*net.UDPAddr).AddrPort()
	}
	return own, nil
}

// sharers returns the addresses of other sockets in a table of /proc/net/udp6 that take datagrams from the own ones. Multicast is left out:
// every socket gets a copy.
func sharers(table string, own map[uint64]netip.AddrPort) (found []netip.AddrPort) {
	present := false // else the own sockets are in another network namespace
	for line := range strings.Lines(table) {
		fields := strings.Fields(line)
		if len(fields) < 10 {
			continue
		}
		at, ok := parseSocket(fields[1])
		inode, _ := strconv.ParseUint(fields[9], 10, 64)
		if _, ours := own[inode]; ours || !ok || at.Addr().Is4In6() || at.Addr().IsMulticast() {
			present = present || ours
			continue
		}
		for _, mine := range own {
			a, b := mine.Addr().WithZone(""), at.Addr()
			if mine.Port() == at.Port() && (a == b || a.IsUnspecified() || b.IsUnspecified()) && !slices.Contains(found, at) {
				found = append(found, at)
			}
		}
	}
	if !present {
		return nil
	}
	return found
}

// parseSocket parses ADDRESS:PORT of that table: hexadecimal, the address as four words in the machine's byte order.
func parseSocket(s string) (_ netip.AddrPort, ok bool) {
	b, err := hex.DecodeString(strings.Replace(s, ":", "", 1))
	if err != nil || len(b) != 18 {
		return netip.AddrPort{}, false
	}
	for i := 0; i < 16; i += 4 {
		binary.NativeEndian.PutUint32(b[i:], binary.BigEndian.Uint32(b[i:]))
	}
	return netip.AddrPortFrom(netip.AddrFrom16([16]byte(b)), binary.BigEndian.Uint16(b[16:])), true
}
