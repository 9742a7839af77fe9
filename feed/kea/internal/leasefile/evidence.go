package leasefile

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/input"
	"github.com/leasehold/leasehold/feed/kea/internal/keaconfig"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
)

// MaxLag is how long the follower may need to read what Kea has written: it polls every second if the kernel does not report changes.
const MaxLag = 3 * time.Second

// Evidence finds out from Kea's lists whether Kea writes the followed lease file. A file that grows, or has Kea's newest lease, is Kea's. One that
// lacks the newest lease that Kea lists is dead. Kea's configuration cannot show that for a copy, or if the variable KEA_DHCP_DATA_DIR has moved
// Kea's folder.
type Evidence struct {
	kea *keastate.State

	mu         sync.Mutex
	newest     int64     // the newest transaction in the file, in seconds since 1970
	listed     int64     // newest transaction that Kea has listed since the file last grew
	since      time.Time // when listed first became newer than the file, or when the follower last read something
	waits      bool      // the follower waits for the cluster, and so may be behind
	unreadable bool      // the file has a line that may have the newest lease
	grown      bool      // the file has grown since the last call of ListIsDue
	alive      bool      // the file has grown since Kea last loaded its leases
	loggedDead bool      // the log already says that the file is dead

	// Only ListIsDue uses these fields.
	granted        int64     // how many leases Kea had given at the time grantedAt; negative if unknown
	grantedAt      time.Time // when granted was read from Kea
	lastList       time.Time // when a list was last due, or the run began
	lastUrgentList time.Time // when a list was last due because of unwrittenGrant
	unwrittenGrant bool      // Kea has given a lease, but the file has not grown
}

// NewEvidence returns an Evidence that has seen nothing yet.
func NewEvidence(kea *keastate.State) *Evidence {
	return &Evidence{kea: kea, granted: -1, lastList: kea.Now()}
}

// NoteSending notes a message of the follower, which now waits for the sender.
func (e *Evidence) NoteSending(m input.Message) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.waits = true
	switch m := m.(type) {
	case *input.Begin:
		e.unreadable = false
	case input.Gap:
		e.unreadable = true
	case input.Snapshot:
		e.newest = max(e.newest, record.NewestTransaction(m.Rows))
	case input.Changes:
		e.newest = max(e.newest, record.NewestTransaction(m.Rows))
		e.listed, e.grown, e.alive, e.unreadable = 0, true, true, false
	}
}

// NoteSent notes that the follower reads again.
func (e *Evidence) NoteSent() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.waits = false; !e.loggedDead {
		e.since = e.kea.Now()
	}
}

// noteListed notes the newest transaction of a page of Kea's leases.
func (e *Evidence) noteListed(newest int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.listed <= e.newest {
		e.since = e.kea.Now()
	}
	e.listed = max(e.listed, newest)
}

// noteReload notes that Kea may have opened another file.
func (e *Evidence) noteReload() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.alive = false
}

func (e *Evidence) isAlive() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.alive
}

// mayBeDead reports whether Kea may not be writing this file. The argument guessed means that only its growth can show that.
func (e *Evidence) mayBeDead(guessed bool) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.listed > e.newest || guessed && !e.alive
}

// trouble returns the text for the problem deadFile, or "" if the file is not known to be dead. It logs when the file becomes dead or alive again.
func (e *Evidence) trouble() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	hadTime := !e.unreadable && !e.waits && e.kea.Now().Sub(e.since) > MaxLag
	dead := e.listed > e.newest && (e.loggedDead || hadTime)
	text := fmt.Sprintf("%v: %s lacks Kea's newest leases and does not grow (set leases to the file that Kea has open; "+
		"the variable KEA_DHCP_DATA_DIR moves it. If the file was replaced while Kea ran, restart Kea)", keaconfig.ErrOrphan, e.kea.LeaseFile)
	switch was := e.loggedDead; {
	case dead && !was:
		e.kea.Log.Warn("the lease file is not Kea's; reading the leases from Kea's command API every minute", "error", text)
	case !dead && was:
		e.kea.Log.Info("the lease file has Kea's leases again", "file", e.kea.LeaseFile)
	}
	if e.loggedDead = dead; !dead {
		return ""
	}
	return text
}

// ListIsDue reports whether Kea's list is to be read now, because the file may be dead: Kea has given a lease and the file has not grown, or
// the file is in doubt. Each counts once a minute. It is called at each poll, by one goroutine.
// guessed says that Kea's configuration does not name the file's folder.
func (e *Evidence) ListIsDue(ctx context.Context, guessed bool) bool {
	e.mu.Lock()
	now, grown, doubtful := e.kea.Now(), e.grown, e.loggedDead || guessed && !e.alive
	e.grown = false
	e.mu.Unlock()
	switch {
	case grown:
		e.granted, e.unwrittenGrant = -1, false
		return false
	case doubtful || e.granted < 0 || now.Sub(e.grantedAt) >= control.DefaultPoll: // Kea logs each command
		granted, err := e.kea.Control.Granted(ctx)
		if err != nil {
			break
		}
		e.unwrittenGrant = e.unwrittenGrant || e.granted >= 0 && granted > e.granted
		e.granted, e.grantedAt = granted, now
	}
	const minute = control.DefaultPoll - keastate.IdlePoll/2 // the poll that is nearest to a minute
	if !(e.unwrittenGrant && now.Sub(e.lastUrgentList) >= minute || doubtful && now.Sub(e.lastList) >= minute) {
		return false
	}
	if e.lastList = now; e.unwrittenGrant {
		e.lastUrgentList, e.unwrittenGrant = now, false
	}
	return true
}
