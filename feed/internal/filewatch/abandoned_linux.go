package filewatch

import (
	"os"
	"regexp"

	"golang.org/x/sys/unix"
)

// serverSocket matches a line of /proc/net/udp whose local port is 67.
var serverSocket = regexp.MustCompile(`(?m)^ *\d+: [0-9A-F]{8}:0043 `)

// Abandoned reports whether a DHCPv4 server runs in this network namespace, and no program has the file open for writing. Kea and dnsmasq
// keep their lease file open, so they then write another one: this one was put in its place. It is false if that cannot be found out: only
// the file's owner, and a process with CAP_LEASE, may ask.
func Abandoned(path string) bool {
	sockets, _ := os.ReadFile("/proc/self/net/udp") // without it nothing shows a server
	return serverSocket.Match(sockets) && noWriter(path)
}

// noWriter asks for a read lease, which the kernel gives only while the file has no writer. So a server that has the file open never notices.
// One that opens it between the two calls waits for the second. The kernel then sends SIGIO, which Go ignores.
func noWriter(path string) bool {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd) // it was not written
	_, err = unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_RDLCK)
	_, _ = unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_UNLCK) // fails if there is none
	return err == nil
}
