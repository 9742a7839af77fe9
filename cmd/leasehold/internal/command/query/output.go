package query

import (
	"bufio"
	"io"
	"sync"
	"time"
)

// streamFlushDelay is how long `leasehold query --stream` buffers clients before it writes them.
const streamFlushDelay = 50 * time.Millisecond

// bufferedOutput buffers what `leasehold query` prints, so that a million clients do not need a million system calls.
type bufferedOutput struct {
	streaming bool // flush after streamFlushDelay, not only when the buffer is full

	mu             sync.Mutex
	w              *bufio.Writer
	flushScheduled bool // a timer will call Flush
}

func newBufferedOutput(w io.Writer, streaming bool) *bufferedOutput {
	return &bufferedOutput{w: bufio.NewWriterSize(w, 1<<16), streaming: streaming}
}

// Write adds a client to the output. Its error may be about an earlier client.
func (o *bufferedOutput) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.streaming && !o.flushScheduled {
		o.flushScheduled = true
		time.AfterFunc(streamFlushDelay, func() {
			// The next Write or Flush returns the same error.
			_ = o.Flush()
		})
	}
	return o.w.Write(b)
}

// Flush writes everything that was collected.
func (o *bufferedOutput) Flush() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.flushScheduled = false
	return o.w.Flush()
}
