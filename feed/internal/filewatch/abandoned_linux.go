package filewatch

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// serverRuns reports whether the program, whose lease file is at path, runs as a DHCP server in this network namespace.
func serverRuns(program string, ipv4 bool, path string) bool {
	if program == "dhcpd" {
		return dhcpdRuns(ipv4)
	}
	users := serverUsers(ipv4)
	// A container may hide the server's process. So the server also counts as running if the owner of the lease file has a socket on the server's
	// port. This rule does not apply if the owner is root.
	var file unix.Stat_t
	return len(users) > 0 && (unix.Stat(path, &file) == nil && file.Uid != 0 && slices.Contains(users, fmt.Sprint(file.Uid)) || runsHere(program))
}

// dhcpdRuns reports whether an ISC dhcpd of this family runs in this network namespace. It looks at sockets instead of processes, because a container may
// hide the process. A socket on the server's port is not enough, because a node or a relay may use that port too. So dhcpdRuns also checks that the socket's
// owner has a raw socket for ICMP, which dhcpd opens in both families.
func dhcpdRuns(ipv4 bool) bool {
	pingers := findSockets(readSockets("raw"), unix.IPPROTO_ICMP, columnUser)
	return len(pingers) > 0 && slices.ContainsFunc(serverUsers(ipv4), func(user string) bool { return slices.Contains(pingers, user) })
}

// Columns of the tables of sockets in /proc/net.
const (
	columnUser  = 7
	columnInode = 9
)

// serverUsers returns the users who have the port of a DHCP server open.
func serverUsers(ipv4 bool) []string { return findServerSockets(ipv4, columnUser) }

// serverSockets returns a name for each socket in this network namespace that has the port of a DHCP server. A server that starts again has others.
func serverSockets(ipv4 bool) []string { return findServerSockets(ipv4, columnInode) }

func findServerSockets(ipv4 bool, column int) []string {
	if ipv4 {
		return findSockets(readSockets("udp"), 67, column)
	}
	return findSockets(readSockets("udp6"), 547, column)
}

func readSockets(table string) string {
	text, _ := os.ReadFile("/proc/self/net/" + table) // without it nothing shows a server
	return string(text)
}

// findSockets returns a column of those sockets in a table of /proc/net that have this local port. The port of a raw socket is its protocol.
func findSockets(table string, port, column int) (values []string) {
	suffix := fmt.Sprintf(":%04X", port)
	for line := range strings.Lines(table) {
		if f := strings.Fields(line); len(f) > column && strings.HasSuffix(f[1], suffix) {
			values = append(values, f[column])
		}
	}
	return values
}

// runsHere reports whether a process with this name is in this network namespace. The port alone proves nothing: a node or a relay may use it.
func runsHere(program string) bool {
	own, err := os.Stat("/proc/self/net/udp") // one inode for each namespace, and anybody may look at it
	names, _ := filepath.Glob("/proc/[0-9]*/comm")
	return err == nil && slices.ContainsFunc(names, func(file string) bool {
		if name, _ := os.ReadFile(file); strings.TrimSpace(string(name)) != program {
			return false
		}
		its, err := os.Stat(filepath.Join(filepath.Dir(file), "net/udp"))
		return err == nil && os.SameFile(own, its)
	})
}

// hasWriter reports whether a process has the file open for writing. It requests a read lease (fcntl(2)), which the kernel grants only while the file
// has no writer. So a server that has the file open is not affected. A server that opens the file between the two fcntl calls waits for the second one.
// The kernel then sends SIGIO, which Go ignores. Only the file's owner, or a process with CAP_LEASE, gets an answer.
func hasWriter(path string) (has, known bool) {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return false, false
	}
	defer unix.Close(fd) // it was not written
	_, err = unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_RDLCK)
	_, _ = unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_UNLCK) // fails if there is none
	return err == unix.EAGAIN, err == nil || err == unix.EAGAIN
}

// diskIsFull reports whether the file system of path has less than a hundredth of its space left. Some refuse writes before the last block, and root can
// write beyond it. So this explains a sign of a failed write, and is none itself.
func diskIsFull(path string) bool {
	var s unix.Statfs_t
	return unix.Statfs(path, &s) == nil && s.Bavail*100 < s.Blocks
}
