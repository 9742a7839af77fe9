package dnsmasq

import "time"

// closeTimeout is how long the agent waits for a writer to close the lease file. A program that copies a file closes it within this time, but dnsmasq
// keeps it open.
const closeTimeout = 500 * time.Millisecond

// writers distinguishes dnsmasq's own writes from a copy over the lease file. dnsmasq keeps the file open while it runs. A program that copies
// closes the file.
type writers struct {
	keptOpen bool // whether a writer has kept the file open, as dnsmasq does; if false, the agent may be reading only copies of dnsmasq's file
	stopped  bool // whether dnsmasq has closed the file, or a program has copied over it; reset when dnsmasq writes again
	written  bool // whether the file was written since it was last accepted
	closed   bool // whether the file was closed after the write that the field written records
}

// onWrite records that a program has written to the file.
func (w *writers) onWrite() { w.written = true }

// onClose records that a program has closed the file, which it had opened for writing.
func (w *writers) onClose() {
	if w.written {
		w.closed = true
	} else {
		w.keptOpen, w.stopped = true, true
	}
}

// unsure reports whether the last writer of the file is still unknown. The writer may be a restarted dnsmasq, or a copying program that has not closed the
// file yet.
func (w *writers) unsure() bool { return w.stopped && w.written && !w.closed }

// copied reports whether another program than dnsmasq may have written the file since the last call.
func (w *writers) copied() bool {
	copied := w.keptOpen && w.closed
	*w = writers{keptOpen: w.keptOpen || w.written && !w.closed, stopped: w.stopped && !w.written || copied}
	return copied
}
