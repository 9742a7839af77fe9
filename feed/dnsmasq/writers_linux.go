package dnsmasq

import (
	"encoding/binary"

	"golang.org/x/sys/unix"
)

// writers tells a copy that was written over the lease file from what dnsmasq writes: dnsmasq keeps the file open for as long as it runs,
// and a program that copies closes it. The kernel reports both (inotify); fsnotify does not pass on that a file was closed.
//
// A nil *writers knows nothing.
type writers struct {
	events  int  // the descriptor of inotify
	dnsmasq bool // a writer has kept the file open. If all close it, the file is always a copy, and that says nothing
	written bool // since the file was believed last
	closed  bool // after such a write
}

// watchWriters begins to watch the file at path. It returns nil if the kernel refuses; the bell has then logged why.
func watchWriters(path string) *writers {
	events, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil
	}
	w := &writers{events: events}
	if _, err := unix.InotifyAddWatch(events, path, unix.IN_MODIFY|unix.IN_CLOSE_WRITE); err != nil {
		w.close()
		return nil
	}
	return w
}

// look takes what has happened to the file. Call it just before reading the file, so that later writes count for the next content.
func (w *writers) look() {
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
				w.written = true
			case mask&unix.IN_CLOSE_WRITE != 0 && w.written:
				w.closed = true
			case mask&unix.IN_CLOSE_WRITE != 0:
				w.dnsmasq = true // it has stopped
			}
		}
	}
}

// copied reports whether another program than dnsmasq may have written the file since the last call.
func (w *writers) copied() bool {
	if w == nil {
		return false
	}
	copied := w.dnsmasq && w.closed
	w.dnsmasq = w.dnsmasq || w.written && !w.closed
	w.written, w.closed = false, false
	return copied
}

func (w *writers) close() {
	if w != nil {
		_ = unix.Close(w.events) // nothing was written to it
	}
}
