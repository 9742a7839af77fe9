package kernel

import (
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// ownerWait is how long Open waits for the table's owner to end, as in a restart.
const ownerWait = time.Second

// own makes this process the only one that changes the table. Two would remove each other's routes. The lock is a Unix socket with an
// abstract name: like the table it belongs to the network namespace, and it goes with the process.
func (k *Kernel) own() (err error) {
	if k.owner, err = unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0); err != nil {
		return fmt.Errorf("making the lock of the routing table: %w", err)
	}
	name := &unix.SockaddrUnix{Name: fmt.Sprint("@leasehold-routes/", k.table)}
	again := time.NewTicker(ownerWait / 20)
	defer again.Stop()
	for began := time.Now(); ; <-again.C {
		if err = unix.Bind(k.owner, name); !errors.Is(err, unix.EADDRINUSE) || time.Since(began) > ownerWait {
			break
		}
	}
	if errors.Is(err, unix.EADDRINUSE) {
		return fmt.Errorf("another leasehold routes%s keeps the routes of table %d: stop it first, or add --dry-run to see what would change",
			processAt(name), k.table)
	}
	if err == nil {
		err = unix.Listen(k.owner, unix.SOMAXCONN) // only for processAt
	}
	if err != nil {
		return fmt.Errorf("locking the routing table: %w", err)
	}
	return nil
}

// processAt names the process that listens at a socket; "" if that is not known.
func processAt(name *unix.SockaddrUnix) string {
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
