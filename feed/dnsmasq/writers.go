package dnsmasq

import "time"

// closeTimeout is how long a program that copies may take to close the lease file, after it has written it.
const closeTimeout = 500 * time.Millisecond

// writers distinguishes dnsmasq's own writes from a copy over the lease file. dnsmasq keeps the file open while it runs. A program that copies
// closes the file.
type writers struct {
	keptOpen bool // a writer has kept the file open, so dnsmasq writes it itself. Otherwise the agent may always get copies of it
	stopped  bool // that writer has closed the file, or another has copied over it, and dnsmasq has not written since
	written  bool // whether the file was written since it was last accepted
	closed   bool // whether the file was closed after such a write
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

// unsure reports whether it is still unknown who has written: a restarted dnsmasq, or a program that has not yet closed its copy.
func (w *writers) unsure() bool { return w.stopped && w.written && !w.closed }

// copied reports whether another program than dnsmasq may have written the file since the last call.
func (w *writers) copied() bool {
	copied := w.keptOpen && w.closed
	*w = writers{keptOpen: w.keptOpen || w.written && !w.closed, stopped: w.stopped && !w.written || copied}
	return copied
}
