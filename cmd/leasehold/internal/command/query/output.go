package query

import (
	"bufio"
	"io"
	"sync"
	"time"
)

// promptly is how long `leasehold query --stream` collects clients before it writes them.
const promptly = 50 * time.Millisecond

// output collects what `leasehold query` prints, so that a million clients do not need a million system calls.
type output struct {
	prompt bool // clients are written soon, not only when the buffer is full

	mu  sync.Mutex
	w   *bufio.Writer
	due bool // whether a flush is due
}

func newOutput(w io.Writer, prompt bool) *output {
	return &output{w: bufio.NewWriterSize(w, 1<<16), prompt: prompt}
}

// Write adds a client to the output. Its error may be about an earlier client.
func (o *output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.prompt && !o.due {
		o.due = true
		time.AfterFunc(promptly, func() {
			// The next Write or Flush returns the same error.
			_ = o.Flush()
		})
	}
	return o.w.Write(b)
}

// Flush writes everything that was collected.
func (o *output) Flush() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.due = false
	return o.w.Flush()
}
