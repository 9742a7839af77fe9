package daemon

import (
	"bytes"
	"cmp"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

const (
	maxQueued    = 1 << 20         // the most octets that may wait for the log's reader, by default
	flushTimeout = 2 * time.Second // how long an exiting process waits for the log's reader
)

// logQueue is a log writer that never blocks and never fails, because answers to relays must not depend on the reader of standard error.
// Lines that do not fit into the queue, or cannot be written, are dropped and counted.
type logQueue struct {
	to       io.Writer
	capacity int                        // the most octets that may wait; 0 selects maxQueued
	report   func(dropped uint64) error // writes a message with the number of dropped lines directly to the output
	dropped  atomic.Uint64

	mu      sync.Mutex
	lines   [][]byte
	queued  int           // octets in the queue, including those being written
	drained chan struct{} // closed when the drain goroutine ends; nil while that goroutine does not run

	reported uint64 // how many dropped lines were reported; only drain uses it
}

// NewLineQueue returns a writer of lines that, like the log, never waits for w. Up to capacity octets wait. After lines were dropped, report is
// called to write how many. Call flush before the process ends.
func NewLineQueue(w io.Writer, capacity int, report func(dropped uint64) error) (_ io.Writer, flush func()) {
	q := &logQueue{to: w, capacity: capacity, report: report}
	return q, func() { q.flush(flushTimeout / 4) } // leaves time to flush the log afterwards
}

// Write queues one line.
func (q *logQueue) Write(line []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.queued > 0 && q.queued+len(line) > cmp.Or(q.capacity, maxQueued) {
		q.dropped.Add(1)
		return len(line), nil
	}
	q.lines, q.queued = append(q.lines, bytes.Clone(line)), q.queued+len(line)
	if q.drained == nil {
		q.drained = make(chan struct{})
		go q.drain() // flush waits for it
	}
	return len(line), nil
}

// drain writes lines until the queue is empty.
func (q *logQueue) drain() {
	for lines := q.takeLines(0); len(lines) > 0; {
		size, works := 0, false
		for _, line := range lines {
			_, err := q.to.Write(line)
			if size, works = size+len(line), err == nil; !works {
				q.dropped.Add(1)
			}
		}
		if n := q.dropped.Load(); works && n > q.reported && q.report(n-q.reported) == nil {
			q.reported = n
		}
		lines = q.takeLines(size)
	}
}

// takeLines removes the waiting lines from the queue and returns them. written is the size of the previous lines in octets; their space is
// freed. If the result is empty, the caller (drain) must return.
func (q *logQueue) takeLines(written int) (lines [][]byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	lines, q.lines, q.queued = q.lines, nil, q.queued-written
	if len(lines) == 0 {
		close(q.drained)
		q.drained = nil
	}
	return lines
}

// flush waits until the queue is empty, but at most for timeout.
func (q *logQueue) flush(timeout time.Duration) {
	q.mu.Lock()
	drained := q.drained
	q.mu.Unlock()
	if drained != nil {
		select {
		case <-drained:
		case <-time.After(timeout):
		}
	}
}
