package dnsmasq

import "time"

// closeTimeout is how long a program that copies may take to close the lease file, after it has written it.
const closeTimeout = 500 * time.Millisecond

// writers tells a copy that was written over the lease file from what dnsmasq writes: dnsmasq keeps the file open for as long as it runs,
// and a program that copies closes it.
type writers struct {
	keptOpen bool // a writer has kept the file open, so dnsmasq writes it itself. Otherwise the agent may always get copies of it
	stopped  bool // that writer has closed the file, or another has copied over it, and dnsmasq has not written since
	written  bool // since the file was believed last
	closed   bool // after such a write
}

// wrote notes that a program has written to the file.
func (w *writers) wrote() { w.written = true }

// left notes that a program has closed the file, which it had opened for writing.
func (w *writers) left() {
	if w.written {
		w.closed = true
	} else {
		w.keptOpen, w.stopped = true, true
	}
}

// unsure reports whether the writer may be dnsmasq that runs again, or a program that has yet to close its copy.
func (w *writers) unsure() bool { return w.stopped && w.written && !w.closed }

// copied reports whether another program than dnsmasq may have written the file since the last call.
func (w *writers) copied() bool {
	copied := w.keptOpen && w.closed
	*w = writers{keptOpen: w.keptOpen || w.written && !w.closed, stopped: w.stopped && !w.written || copied}
	return copied
}
