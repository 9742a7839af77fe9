package database

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// A quiet log proves nothing if Kea writes to another server, as after a failover that has left the old one running. So while the log has no lease, the
// agent asks Kea what it has done.

// activity is Kea's answer.
type activity struct {
	granted int64 // how many new leases it has given; negative: not known
	renewed bool  // it has a newer version of one lease of the table
}

// askActivity asks Kea, if that is due.
func (s *session) askActivity(ctx context.Context, queried bool) (a activity, asked bool) {
	if s.kea.Control == nil || !s.past.doubts.wantsActivity(time.Now(), queried) {
		return a, false
	}
	ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond) // the look waits meanwhile
	defer cancel()
	var err error
	if a.granted, err = s.kea.Control.Granted(ctx); err != nil { // the polls report a Kea that does not answer
		a.granted = -1
	}
	if own, ok := s.pickLease(); ok && !s.noLeaseCommands {
		r, found, _, err := s.kea.Control.Lease(ctx, own.address, own.kind)
		s.noLeaseCommands = errors.Is(err, control.ErrUnsupported)
		newer := r.Transaction() - own.transaction
		a.renewed = found && r.Leased() && newer > 0 && findShift(newer) == 0 // zone names a shift
	}
	return a, true
}

// pickLease returns any lease of the table, each time another.
func (s *session) pickLease() (w witness, ok bool) {
	if !s.mu.TryLock() { // rows are being sent
		return w, false
	}
	defer s.mu.Unlock()
	for key, l := range s.table.leases {
		if w = (witness{address: netip.AddrFrom16(key), kind: l.kind, transaction: int64(l.transaction)}); s.past.family == scan.IPv4 {
			w.address = w.address.Unmap()
		}
		return w, l.transaction != 0 // else the row is unreadable
	}
	return w, false
}
