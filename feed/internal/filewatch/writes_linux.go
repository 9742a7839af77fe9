package filewatch

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/leasehold/leasehold/internal/host"
)

// Writes is the kernel's queue of the writes to one file and of its closes (inotify). fsnotify does not report closes. A nil *Writes reports
// nothing.
type Writes struct{ events int }

// WatchWrites begins to watch the file that has the path now.
func WatchWrites(path string) (*Writes, error) {
	events, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("start inotify: %w", err)
	}
	if _, err := unix.InotifyAddWatch(events, path, unix.IN_MODIFY|unix.IN_CLOSE_WRITE); err != nil {
		return nil, errors.Join(fmt.Errorf("watch with inotify: %w", err), unix.Close(events))
	}
	return &Writes{events}, nil
}

// Tell calls wrote for each write since the last call, and closed each time that a program has closed the file after opening it for writing.
// Call it just before reading the file, so that later writes count for the next content.
func (w *Writes) Tell(wrote, closed func()) {
	if w == nil {
		return
	}
	var b [64 * unix.SizeofInotifyEvent]byte // events of a watched file have no name
	for {
		n, err := unix.Read(w.events, b[:])
		if err != nil || n == 0 {
			return // there are no more
		}
		for event := b[:n]; len(event) > 0; event = event[unix.SizeofInotifyEvent:] {
			switch mask := binary.NativeEndian.Uint32(event[4:]); {
			case mask&unix.IN_MODIFY != 0:
				wrote()
			case mask&unix.IN_CLOSE_WRITE != 0:
				closed()
			}
		}
	}
}

// Close ends the watch.
func (w *Writes) Close() {
	if w != nil {
		_ = unix.Close(w.events) // nothing was written to it
	}
}

// Boot returns when the machine h was started, or the zero time if that is not known.
func Boot(h *host.Host) time.Time {
	if h != nil {
		return h.Booted
	}
	var up unix.Timespec
	if unix.ClockGettime(unix.CLOCK_BOOTTIME, &up) != nil {
		return time.Time{}
	}
	return time.Now().Add(-time.Duration(up.Nano()))
}
