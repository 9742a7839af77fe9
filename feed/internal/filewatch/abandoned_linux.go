package filewatch

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// serverSocket matches a line of /proc/net/udp whose local port is 67.
var serverSocket = regexp.MustCompile(`(?m)^ *\d+: [0-9A-F]{8}:0043 `)

// Abandoned reports whether the program runs as a DHCPv4 server in this network namespace, while no process has the file open for writing. Kea and dnsmasq
// keep their lease file open. So true means that the file was replaced, and that the server still writes the old file. The result is false if the check is
// not permitted: only the file's owner, or a process with CAP_LEASE, may make it.
func Abandoned(program, path string) bool {
	sockets, _ := os.ReadFile("/proc/self/net/udp") // without it nothing shows a server
	return serverSocket.Match(sockets) && hasNoWriter(path) && runsHere(program)
}

// runsHere reports whether a process with this name is in this network namespace. Port 67 alone proves nothing: a node or a relay may use it.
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

// hasNoWriter reports whether no process has the file open for writing. It requests a read lease (fcntl(2)), which the kernel grants only while the file
// has no writer. So a server that has the file open is not affected. A server that opens the file between the two fcntl calls waits for the second one.
// The kernel then sends SIGIO, which Go ignores.
func hasNoWriter(path string) bool {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd) // it was not written
	_, err = unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_RDLCK)
	_, _ = unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_UNLCK) // fails if there is none
	return err == nil
}
