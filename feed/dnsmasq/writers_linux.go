package dnsmasq

import (
	"encoding/binary"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// writeWatch is the kernel's list of the writes to one file and of its closes (inotify). fsnotify does not pass closes on. A nil one
// reports nothing.
type writeWatch struct{ events int }

func watchWrites(path string) (*writeWatch, error) {
	events, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("start inotify: %w", err)
	}
	if _, err := unix.InotifyAddWatch(events, path, unix.IN_MODIFY|unix.IN_CLOSE_WRITE); err != nil {
		return nil, errors.Join(fmt.Errorf("watch with inotify: %w", err), unix.Close(events))
	}
	return &writeWatch{events}, nil
}

// tell passes on what has happened to the file. Call it just before reading the file, so that later writes count for the next content.
func (w *writeWatch) tell(to *writers) {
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
				to.wrote()
			case mask&unix.IN_CLOSE_WRITE != 0:
				to.left()
			}
		}
	}
}

func (w *writeWatch) close() {
	if w != nil {
		_ = unix.Close(w.events) // nothing was written to it
	}
}
