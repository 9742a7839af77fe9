package kea

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
)

// fileLag is how long the follower may need to read what Kea has written: it looks every second where the kernel does not report changes.
const fileLag = 3 * time.Second

// fileEvidence finds out whether Kea writes the lease file that is followed, where Kea can be asked. A file that grows, or has Kea's newest
// lease, is Kea's. One that lacks the newest lease that Kea lists is dead: Kea's configuration cannot show that for a copy, or if the
// variable KEA_DHCP_DATA_DIR has moved Kea's folder.
type fileEvidence struct {
	path string
	log  *slog.Logger
	now  func() time.Time

	mu         sync.Mutex
	newest     int64     // transaction in the file, in seconds since 1970
	listed     int64     // newest transaction that Kea has listed since the file last grew
	since      time.Time // when listed was first newer, or the follower last read something
	waits      bool      // the follower waits for the cluster, and so may be behind
	unreadable bool      // the file has a line that may have the newest lease
	grown      bool      // since the last call of due
	alive      bool      // it has grown since Kea last loaded its leases
	logged     bool      // that it is dead

	granted  int64     // leases that Kea had given at the last look; below 0: not known
	looked   time.Time // when that was
	compared time.Time // when due last returned true, or the run began
	hurried  time.Time // when it last did so because of given
	given    bool      // Kea has given a lease since, and the file has not grown
}

// reading notes a chunk of the follower. The function that it returns is called when the follower goes on.
func (e *fileEvidence) reading(c record.Chunk) (done func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.waits, e.newest = true, max(e.newest, newestOf(c.Rows))
	e.unreadable = c.Doubt != "" || e.unreadable && c.Begin == nil
	if c.Events {
		e.listed, e.grown, e.alive, e.unreadable = 0, true, true, false
	}
	return e.resumed
}

func (e *fileEvidence) resumed() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.waits = false; !e.logged {
		e.since = e.now()
	}
}

// list notes the newest transaction of a page of Kea's leases.
func (e *fileEvidence) list(newest int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.listed <= e.newest {
		e.since = e.now()
	}
	e.listed = max(e.listed, newest)
}

// loaded notes that Kea may have opened another file.
func (e *fileEvidence) loaded() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.alive = false
}

// unproven reports whether the file is dead, or may be: guessed says that Kea's configuration does not name the file's folder.
func (e *fileEvidence) unproven(guessed bool) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.listed > e.newest || guessed && !e.alive
}

// trouble says that the file is dead; empty: nothing shows that. It logs when this changes.
func (e *fileEvidence) trouble() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	dead := e.listed > e.newest && (e.logged || !e.unreadable && !e.waits && e.now().Sub(e.since) > fileLag)
	text := fmt.Sprintf("%v: %s lacks Kea's newest leases and does not grow (set leases to the file that Kea has open; "+
		"the variable KEA_DHCP_DATA_DIR moves it. If the file was replaced while Kea ran, restart Kea)", ErrOrphan, e.path)
	switch was := e.logged; {
	case dead && !was:
		e.log.Warn("the lease file is not Kea's; reading the leases from Kea's command API every minute", "error", text)
	case !dead && was:
		e.log.Info("the lease file has Kea's leases again", "file", e.path)
	}
	if e.logged = dead; !dead {
		return ""
	}
	return text
}

// due reports whether Kea's list is to be read now, because the file may be dead: Kea has given a lease and the file has not grown, or
// the file is in doubt. Each counts once a minute. It is called at each look at Kea, by one goroutine.
// guessed says that Kea's configuration does not name the file's folder.
func (e *fileEvidence) due(ctx context.Context, kea *control.Control, guessed bool) bool {
	e.mu.Lock()
	now, grown, doubtful := e.now(), e.grown, e.logged || guessed && !e.alive
	e.grown = false
	e.mu.Unlock()
	switch {
	case grown:
		e.granted, e.given = -1, false
		return false
	case doubtful || e.granted < 0 || now.Sub(e.looked) >= control.DefaultPoll: // Kea logs each command
		granted, err := kea.Granted(ctx)
		if err != nil {
			break
		}
		e.given = e.given || e.granted >= 0 && granted > e.granted
		e.granted, e.looked = granted, now
	}
	const minute = control.DefaultPoll - control.IdlePoll/2 // at the look that is nearest to it
	if !(e.given && now.Sub(e.hurried) >= minute || doubtful && now.Sub(e.compared) >= minute) {
		return false
	}
	if e.compared = now; e.given {
		e.hurried, e.given = now, false
	}
	return true
}
