package keastate

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/feed/internal/problem"
	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
)

// The problems of a LinkWatcher. No lease is missed because of them: a Journal has every change, also without the command API and pushes.
var (
	noStatus  = problem.Problem{About: control.AboutAPI, Code: problem.Fault}
	pushesOff = problem.Problem{About: control.AboutPushes, Code: problem.Notice}
)

// LinkWatcher reads Kea's links for the resyncs of an input.Journal, and notices when they must be read again. It is safe for concurrent use,
// except where a field or a method says otherwise.
type LinkWatcher struct {
	Links    control.LinkReader // only the goroutine that calls Describe uses it
	Problems problem.Set        // with the command API and with Kea's configuration
	Stale    input.Signal       // raised when a look finds that the configuration file has changed

	kea       *State
	roles     input.Roles
	readStamp atomic.Pointer[fileStamp] // the stamp of Kea's configuration file just before the links were read
	lookStamp fileStamp                 // the stamp for which HasLinksOfFile last raised Stale

	mu       sync.Mutex
	monitor  *control.Monitor
	lastPoll time.Time         // the start time of the last poll that TakeStatus handled
	failures uint64            // Status.Failures as of the last successful poll
	hash     [sha256.Size]byte // of Kea's configuration file with its includes, or of the error from reading it
}

// NewLinkWatcher returns a LinkWatcher that has read nothing yet.
func (s *State) NewLinkWatcher(roles input.Roles) *LinkWatcher {
	w := &LinkWatcher{Links: s.NewLinkReader(s.Log), Stale: input.NewSignal(), kea: s, roles: roles, monitor: control.NewMonitor(s.Control)}
	w.Problems.Declare(noStatus, control.NoLinks, pushesOff, control.NoRelayData)
	return w
}

// Describe adds Kea's links and its setup to the Begin of a resync.
func (w *LinkWatcher) Describe(ctx context.Context, b *input.Begin) {
	w.readStamp.Store(new(stampOf(w.kea.ConfigFile)))
	links, all, err := w.Links.Read(ctx)
	w.Links.Report(&w.Problems)
	b.Setup = w.Links.Setup()
	var off error
	if w.roles.Pusher && w.Links.NoUpdates {
		off = control.ErrNoUpdates
	}
	w.Problems.Put(pushesOff.WithError(off))
	if err == nil {
		b.Links, b.AllLinks, b.Reserved = links, all, w.Links.Reserved
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.monitor.Away = true // so the links are read again as soon as Kea answers
}

// TakeStatus takes the result of a poll. change is the result of control.Monitor.Compare. wasAway means that Kea answers again, and may have changed
// unseen. checkFile means that the status cannot show a reload, so only ReadFile can.
func (w *LinkWatcher) TakeStatus(ctx context.Context, status Status) (change string, wasAway, checkFile bool) {
	if w.kea.Control == nil {
		return "", false, true
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if ctx.Err() != nil || status.Began.Before(w.lastPoll) { // a resync has asked meanwhile
		return "", false, false
	}
	w.Problems.Put(noStatus.WithError(status.Err))
	if w.lastPoll = status.Began; status.Err != nil {
		return "", false, false
	}
	wasAway = w.monitor.Away || status.Failures != w.failures
	w.monitor.Away, w.failures = false, status.Failures
	return w.monitor.Compare(status.Health), wasAway, !status.Health.Process
}

// LastStatus returns the newest status that TakeStatus has compared; the zero value if there is none.
func (w *LinkWatcher) LastStatus() control.Health {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.monitor.Last
}

// ReadFile reads Kea's configuration file, and reports whether it has changed since the last call. text is nil if it cannot be read.
func (w *LinkWatcher) ReadFile() (text *keaconfig.FlatConfig, changed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	before := w.hash
	text, err := keaconfig.OpenConfig(w.kea.ConfigFile)
	if err != nil {
		text, w.hash = nil, sha256.Sum256(fmt.Append(nil, err, text.OtherLinks()))
	} else {
		w.hash = sha256.Sum256(text.Text)
	}
	return text, w.hash != before
}

// HasLinksOfFile returns false if Kea does not report its reloads, and its configuration file has changed since Describe. A query needs the current
// links. It is used by one goroutine at a time.
func (w *LinkWatcher) HasLinksOfFile() bool {
	status, read := w.kea.LastStatus(), w.readStamp.Load()
	if status != nil && status.Process || read == nil {
		return true
	}
	stamp := stampOf(w.kea.ConfigFile)
	if stamp != *read && stamp != w.lookStamp {
		w.lookStamp = stamp
		w.Stale.Raise()
	}
	return stamp == *read
}

// fileStamp is a file's modification time and size. It changes when the file is written.
type fileStamp struct{ modified, size int64 }

// stampOf returns the stamp of a file, or the zero stamp if the file does not exist.
func stampOf(path string) fileStamp {
	info, err := os.Stat(path)
	if err != nil {
		return fileStamp{}
	}
	return fileStamp{info.ModTime().UnixNano(), info.Size()}
}
