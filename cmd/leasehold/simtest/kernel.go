package simtest

import (
	"os"
	"slices"
	"strconv"
	"syscall"

	"github.com/leasehold/leasehold/internal/host"
)

// kernelOf returns the kernel of a machine with these servers. They start and stop together.
func (w *world) kernelOf(servers []*server) host.Kernel {
	anyServer := func(f func(*server) bool) (found bool) {
		w.with(func() { found = slices.ContainsFunc(servers, f) })
		return found
	}
	return host.Kernel{
		HasWriter: func(path string) (has, known bool) {
			info, err := os.Stat(path)
			return anyServer(func(s *server) bool { return s.hasOpen(info) }), err == nil
		},
		ServerRuns: func(string, bool, string) bool { return anyServer(func(s *server) bool { return s.state != stopped }) },
		ServerSockets: func(bool) (sockets []string) {
			w.with(func() {
				if s := servers[0]; s.state != stopped {
					sockets = []string{strconv.Itoa(s.pid)}
				}
			})
			return sockets
		},
		DiskIsFull: func(string) bool { return false },
		CheckReadOnly: func(string, bool) error {
			if anyServer(func(s *server) bool { return s.blocked && s.pair.dnsmasq }) {
				return syscall.EROFS
			}
			return nil
		},
	}
}

func (s *server) hasOpen(file os.FileInfo) bool {
	own, err := s.file.Stat()
	return err == nil && os.SameFile(own, file)
}
