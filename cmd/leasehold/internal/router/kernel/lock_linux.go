package kernel

import (
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// lockTimeout is how long Open waits for another process to release the routing table's lock. During a restart, the old process may still hold it.
const lockTimeout = time.Second

// lockTable makes this process the only one that changes the table. Two processes would remove each other's routes. The lock is a Unix
// socket with an abstract name. Like the table, the name belongs to the network namespace. The kernel frees it when the process ends.
func (k *Kernel) lockTable() (err error) {
	if k.lockFD, err = unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0); err != nil {
		return fmt.Errorf("making the lock of the routing table: %w", err)
	}
	name := &unix.SockaddrUnix{Name: fmt.Sprint("@leasehold-routes/", k.table)}
	again := time.NewTicker(lockTimeout / 20)
	defer again.Stop()
	for began := time.Now(); ; <-again.C {
		if err = unix.Bind(k.lockFD, name); !errors.Is(err, unix.EADDRINUSE) || time.Since(began) > lockTimeout {
			break
		}
	}
	if errors.Is(err, unix.EADDRINUSE) {
		return fmt.Errorf("another leasehold routes%s keeps the routes of table %d: stop it first, or add --dry-run to see what would change",
			describeListener(name), k.table)
	}
	if err == nil {
		err = unix.Listen(k.lockFD, unix.SOMAXCONN) // only for describeListener
	}
	if err != nil {
		return fmt.Errorf("locking the routing table: %w", err)
	}
	return nil
}

// describeListener describes the process that listens at a socket, for an error message. It returns "" if the process is unknown.
func describeListener(name *unix.SockaddrUnix) string {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return ""
	}
	defer unix.Close(fd)
	if unix.Connect(fd, name) != nil {
		return ""
	}
	peer, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil || peer.Pid == 0 {
		return ""
	}
	return fmt.Sprintf(" (process %d of user %d)", peer.Pid, peer.Uid)
}
