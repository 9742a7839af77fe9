package keastate

import (
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/leasehold/leasehold/feed/internal/look"
	"github.com/leasehold/leasehold/feed/kea/internal/record"
	"github.com/leasehold/leasehold/fsm/binding"
)

// UnreadLeases has the leases that Kea has and the agent cannot read, for feed.Proof.LeftOut. It is safe for concurrent use.
type UnreadLeases struct {
	inUse atomic.Bool // whether any unreadable lease may be recorded; while it is false, Remove takes no lock

	mu    sync.Mutex
	all   *look.LeftOut // all unreadable leases; nil if there are none
	since *look.LeftOut // the unreadable leases found since the newest resync began, or nil; EndResync replaces the field all by this set
	why   string        // why the most recently added lease cannot be read
}

func (u *UnreadLeases) add(p netip.Prefix, until time.Time, why string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, set := range []**look.LeftOut{&u.all, &u.since} {
		if *set == nil {
			*set = new(look.LeftOut)
		}
		(*set).Add(p, until)
	}
	u.why = why
	u.inUse.Store(true)
}

// Remove forgets the lease of an address, because r is a newer record of it.
func (u *UnreadLeases) Remove(r *record.Row) {
	if !u.inUse.Load() {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, set := range [...]*look.LeftOut{u.all, u.since} {
		if set != nil {
			set.Remove(r.Prefix)
		}
	}
}

// BeginResync notes that all leases are read again.
func (u *UnreadLeases) BeginResync() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.since = nil
}

// EndResync forgets the leases that were not found again since BeginResync.
func (u *UnreadLeases) EndResync() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.all = u.since
	u.inUse.Store(u.all != nil)
}

// List returns the leases that have not ended by now, and the reason for the newest one.
func (u *UnreadLeases) List(now time.Time) (prefixes []netip.Prefix, why string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.all == nil {
		return nil, ""
	}
	return u.all.Prefixes(now), u.why
}

// notice returns a text that says how many leases are left out, and why. It returns "" if no lease is left out.
func (u *UnreadLeases) notice(now time.Time) string {
	prefixes, why := u.List(now)
	if len(prefixes) == 0 {
		return ""
	}
	count := binding.FormatCount(len(prefixes), "lease is", "leases are")
	if !prefixes[0].IsValid() { // the zero prefix sorts first
		return fmt.Sprintf("at least %s left out, and not even the address can be read, so no address counts as free: %s", count, why)
	}
	return fmt.Sprintf("%s left out, because the agent cannot read Kea's record: %s", count, why)
}

// NoteUnread records leases that cannot be read, and the reason.
func (s *State) NoteUnread(leases record.Unread, why string) {
	for p, until := range leases {
		if !until.IsZero() {
			until = until.Add(-s.Clock.Correction())
		}
		s.Unread.add(p, until, why)
	}
}
