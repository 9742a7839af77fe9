package history

import (
	"sync"
	"time"
)

// Recorder records the histories of several groups, with times from one clock. It is safe for concurrent use.
type Recorder struct {
	origin time.Time
	groups []group
}

type group struct {
	mu      sync.Mutex
	initial Versions
	ops     []operation
}

// NewRecorder returns a Recorder with one group for each element of the argument initial. Each element holds the initial versions
// of its group's keys.
func NewRecorder(initial []Versions) *Recorder {
	r := &Recorder{origin: time.Now(), groups: make([]group, len(initial))}
	for i := range initial {
		r.groups[i].initial = initial[i]
	}
	return r
}

// Now returns the monotonic time since the recorder was created. Call Now just before an operation. Pass the result to Wrote, Lost or Saw as the
// operation's start time (the parameter named "call").
func (r *Recorder) Now() time.Duration { return time.Since(r.origin) }

// Wrote records a batch that has just been acknowledged. The argument call is the time at which the client sent the batch.
func (r *Recorder) Wrote(group, client int, call time.Duration, w Write) {
	r.add(group, operation{write: &w, client: client, call: call, ret: r.Now()})
}

// Lost records a batch whose outcome is unknown, because the client gave up waiting. The batch's chain must not be used again.
func (r *Recorder) Lost(group, client int, call time.Duration, w Write) {
	r.add(group, operation{write: &w, client: client, call: call, ret: r.Now(), unknown: true})
}

// Saw records a read that has just completed. The argument call is the time at which the client started the read.
func (r *Recorder) Saw(group, client int, call time.Duration, read Read) {
	r.add(group, operation{read: read, client: client, call: call - read.Bound, ret: r.Now()})
}

func (r *Recorder) add(group int, o operation) {
	o.callOfClient = o.call
	if o.write == nil {
		o.callOfClient += o.read.Bound
	}
	g := &r.groups[group]
	g.mu.Lock()
	defer g.mu.Unlock()
	g.ops = append(g.ops, o)
}
