package pages

import (
	"context"
	"time"

	"github.com/leasehold/leasehold/feed/kea/internal/control"
	"github.com/leasehold/leasehold/feed/kea/internal/keastate"
	"github.com/leasehold/leasehold/feed/kea/internal/scan"
)

// This file serves only clusters that send no Look. They take an address as free unless the agent reports Condition.Away, so the agent guesses
// from Kea's statistics whether Kea has given a lease.

// grantCount is a sample of Kea's statistics and of the number of pushes.
type grantCount struct {
	granted  int64  // how many leases Kea has given since its start; -1 if the statistics could not be read
	assigned int64  // how many leases Kea has; read only for an HA pair without pushes, because granted omits the partner's leases
	pushed   uint64 // the number of pushed leases; it is read before granted, because Kea counts a lease before it pushes it
	late     bool   // at the last check Kea had granted more, and no push had come
}

// listsOnly reports whether the source learns of leases only from Kea's lists, without pushes.
func (w *PageReader) listsOnly() bool { return w.pushes.pushes == nil || w.unpushed }

// isBlind reports whether Kea can give a lease of IPv4 without the agent noticing it before the next list.
func (w *PageReader) isBlind() bool { return w.listsOnly() && w.grants.granted < 0 }

func (w *PageReader) countGrants(ctx context.Context) (c grantCount, err error) {
	c.pushed = w.pushes.count()
	if w.listsOnly() && w.monitor.Paired() {
		c.assigned, c.granted, err = w.control.Assigned(ctx)
	} else {
		c.granted, err = w.control.Granted(ctx)
	}
	return c, err
}

// grantTimer returns a channel that fires when checkGrants is due. The channel is nil if no check is needed or possible: for IPv6, when the last list is
// already known to be out of date, without Kea's statistics, or when the cluster sends looks.
func (w *PageReader) grantTimer() <-chan time.Time {
	if w.control.Family.Get() != scan.IPv4 || w.isListOld() || w.grants.granted < 0 || w.Config.Looks() {
		return nil
	}
	return time.After(min(w.Config.Kea.PollInterval, keastate.FastPoll))
}

// checkGrants checks whether Kea has given leases that neither the last list nor a push has brought, and stores that as the problem oldList.
// due means that the next resync is to begin at once.
func (w *PageReader) checkGrants(ctx context.Context) (due bool) {
	now, err := w.countGrants(ctx)
	switch {
	case w.listsOnly():
		w.putIf(err != nil || now.granted != w.grants.granted || now.assigned != w.grants.assigned, oldList)
	case err != nil: // the poll of Kea's status reports that
	case now.pushed != w.grants.pushed || now.granted <= w.grants.granted:
		w.grants = now
	case !w.grants.late: // the push may still arrive
		w.grants.late = true
	default:
		w.problems.Put(oldList)
		return !w.pushes.silent() // else there is a list every minute already
	}
	return false
}

// noteGrants samples Kea's statistics before a resync; links is the number of Kea's links. If Kea does not return the statistics, or they are too
// many to read every few seconds, they are not requested again until the next resync.
func (w *PageReader) noteGrants(ctx context.Context, links int) {
	if w.Config.Roles.Journal || w.control.Family.Get() != scan.IPv4 {
		return
	}
	w.grants = grantCount{granted: -1}
	looks := w.Config.Looks()
	if !looks && (!w.listsOnly() || !w.monitor.Paired() || links <= control.StatisticsMost) {
		if now, err := w.countGrants(ctx); err == nil {
			w.grants = now
		}
	}
	if w.isBlind() {
		w.problems.Put(oldList)
	}
	w.putIf(w.isBlind() && !looks, noGrants)
}
