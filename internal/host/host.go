// Package host names what a program uses of its machine, and cannot get inside a testing/synctest bubble: connections, a wall clock of its
// own, notifications about files, other processes, and a disk that takes time. The simulation gives each program another Host.
// Everywhere else it is nil.
package host

import (
	"context"
	"net"
	"time"
)

// Host replaces parts of the machine. A nil *Host is the real machine; in any other, all fields must be set.
type Host struct {
	// Connect replaces d.DialContext.
	Connect func(ctx context.Context, d *net.Dialer, network, address string) (net.Conn, error)
	// ClockOffset returns the machine's wall clock minus time.Now, which then serves as the monotonic clock.
	ClockOffset func() time.Duration
	// Booted is when the machine was started, by the clock of the files' modification times.
	Booted time.Time
	// Watch returns a channel that gets a value when the file at path has changed, until stop is called.
	Watch func(path string) (changed <-chan struct{}, stop func())
	// Sync is called once for each fsync of the Raft log, before the write. It takes the disk's time, and returns the disk's error.
	Sync func() error
	// Kernel answers an agent's questions about its DHCP server.
	Kernel Kernel
}

// Dial opens a connection with the settings of d.
func (h *Host) Dial(ctx context.Context, d *net.Dialer, network, address string) (net.Conn, error) {
	if h == nil {
		return d.DialContext(ctx, network, address)
	}
	return h.Connect(ctx, d, network, address)
}

// Offset returns what must be added to a result of time.Now before it is compared with a time that another program has written.
func (h *Host) Offset() time.Duration {
	if h == nil {
		return 0
	}
	return h.ClockOffset()
}

// Now reads the machine's wall clock.
func (h *Host) Now() time.Time { return time.Now().Add(h.Offset()) }

// Write calls write, which writes to the disk and waits for that many syncs.
func (h *Host) Write(syncs int, write func() error) error {
	if h == nil {
		return write()
	}
	for range syncs {
		if err := h.Sync(); err != nil {
			return err
		}
	}
	return write()
}
