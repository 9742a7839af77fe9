package kea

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

// unreadLeases has the leases that Kea has and the agent cannot read, for feed.Proof.LeftOut. It is safe for concurrent use.
type unreadLeases struct {
	some atomic.Bool // keeps remove free of locks until a lease is left out

	mu    sync.Mutex
	all   *look.LeftOut // nil: none
	since *look.LeftOut // those that were found since the newest resync began; nil: none. They replace all when it ends
	why   string        // the reason for the newest one
}

func (u *unreadLeases) add(p netip.Prefix, until time.Time, why string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, set := range []**look.LeftOut{&u.all, &u.since} {
		if *set == nil {
			*set = new(look.LeftOut)
		}
		(*set).Add(p, until)
	}
	u.why = why
	u.some.Store(true)
}

// remove forgets the lease of an address, because r is a newer record of it.
func (u *unreadLeases) remove(r *record.Row) {
	if !u.some.Load() {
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

// begin notes that all leases are read again.
func (u *unreadLeases) begin() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.since = nil
}

// end forgets the leases that were not found again since begin.
func (u *unreadLeases) end() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.all = u.since
	u.some.Store(u.all != nil)
}

// list returns the leases that have not ended by now, and the reason for the newest one.
func (u *unreadLeases) list(now time.Time) (prefixes []netip.Prefix, why string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.all == nil {
		return nil, ""
	}
	return u.all.Prefixes(now), u.why
}

// notice says how many leases are left out, and why; empty: none is.
func (u *unreadLeases) notice(now time.Time) string {
	prefixes, why := u.list(now)
	if len(prefixes) == 0 {
		return ""
	}
	count := binding.FormatCount(len(prefixes), "lease is", "leases are")
	if !prefixes[0].IsValid() { // the zero prefix sorts first
		return fmt.Sprintf("at least %s left out, and not even the address can be read, so no address counts as free: %s", count, why)
	}
	return fmt.Sprintf("%s left out, because the agent cannot read Kea's record: %s", count, why)
}

// leaveOut records leases that cannot be read.
func (s *Server) leaveOut(leases record.Unread, why string) {
	for p, until := range leases {
		if !until.IsZero() {
			until = until.Add(-s.significantSkew())
		}
		s.unread.add(p, until, why)
	}
}

// leaveOutPush records a pushed lease that cannot be read, unless the lease file or Kea's list shows the lease too. A push without an address
// is not Kea's.
func (s *Server) leaveOutPush(text []byte, err error) {
	if s.config.Leases != "" || s.config.Control != nil {
		return
	}
	var u record.Unread
	u.AddJSON(s.family.Get(), text)
	delete(u, netip.Prefix{})
	s.leaveOut(u, err.Error())
}
