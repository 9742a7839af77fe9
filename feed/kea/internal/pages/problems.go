package pages

import (
	"sync"
	"sync/atomic"

	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
)

// The problems that a PageReader finds itself. Its LinkReader finds those of Kea's configuration.
var (
	// A command failed, and no resync has begun since.
	recovering = problem.Problem{About: control.AboutAPI, Code: problem.Recovering, MissesLeases: true, Text: "Kea was unreachable"}
	// The last resync failed although Kea answered.
	badList = problem.Problem{About: aboutList, Code: problem.Fault, MissesLeases: true}
	// A resync had to start again, and this was not its first attempt. The leases that it has read still reach the cluster.
	restartedList = problem.Problem{About: aboutList, Code: problem.Notice}
	// Kea's configuration turns off the expected pushes. The leases are read every minute instead.
	pushesOff = problem.Problem{About: control.AboutPushes, Code: problem.Fault, Text: control.ErrNoUpdates.Error()}
	// Kea has given leases since the last push; pushWatch detects this.
	noPushes = problem.Problem{About: control.AboutPushes, Code: problem.Notice, MissesLeases: true,
		Text: "Kea gives leases, but no push has come for them, so they arrive only with the next list: " +
			`check that "peers" of Kea's HA hook has this agent as backup, and that Kea can reach it`}
)

const aboutList = "Kea's list of leases"

// Problems returns the current problems of the reader and of Kea's configuration. It is safe for concurrent use.
func (w *PageReader) Problems() (l problem.List) {
	if w.pushes.silent() {
		p := noPushes
		if w.problems.Has(pushesOff) { // that problem already names the cause
			p.Code = problem.Lagging
		}
		l = l.Add(p)
	}
	l = l.Add(w.Config.Kea.Unreachable()...).Add(w.problems.List()...)
	if w.isRecovering() {
		l = l.Add(recovering)
	}
	return l
}

// putIf stores p if exists is true, and ends p otherwise.
func (w *PageReader) putIf(exists bool, p problem.Problem) {
	if !exists {
		p.Text = ""
	}
	w.problems.Put(p)
}

func (w *PageReader) isRecovering() bool { return w.Config.Kea.Failures() != w.failuresAtBegin.Load() }

// pushWatch detects that Kea's pushes do not arrive. The sign is that Kea has given leases since the last push.
type pushWatch struct {
	pushes *atomic.Uint64 // the number of pushes so far; nil if no pushes are expected

	mu      sync.Mutex
	known   bool
	pushed  uint64 // the number of pushes when granted was read
	granted int64
	more    bool // Kea has given more leases since granted was read
}

// count returns the number of pushes. Call it before Kea is asked how many leases it has granted, because Kea counts before it pushes.
func (w *pushWatch) count() uint64 {
	if w.pushes == nil {
		return 0
	}
	return w.pushes.Load()
}

// note records a number of pushes, and the number of leases that Kea had granted just after that.
func (w *pushWatch) note(pushed uint64, granted int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.known || pushed != w.pushed || granted < w.granted {
		w.known, w.pushed, w.granted = true, pushed, granted
	}
	w.more = granted > w.granted
}

// silent reports whether Kea has given leases since the last push.
func (w *pushWatch) silent() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.pushes != nil && w.more && w.pushes.Load() == w.pushed
}
