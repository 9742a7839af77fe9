package table

import (
	"net/netip"
	"time"
)

// adoptionGrace is how long a kernel route is kept after the start, if the state file says that its lease and its grace time have ended. The
// lease may have been renewed, and a server can confirm that in this time.
const adoptionGrace = time.Minute

// Restore is called once, after Update and SetRoutes, with the leases of the state file. The kernel's routes may be newer than
// that file. So they stay as they are until a server has answered, whatever the file says.
func (t *Table) Restore(saved []*Lease, now time.Time) {
	ends := map[netip.Prefix]time.Time{}
	t.started = now
	for _, l := range saved {
		if l.Ended {
			if l.Reply == nil { // an entry with a Reply records no end: State uses it only to save that reply
				t.ended[l.Prefix] = l
			}
			continue
		}
		if l.NeedsID {
			t.sharedAddresses[clientLink(l.Levels)] = true
		}
		if l.InSession {
			t.noteSessionAddress(clientLink(l.Levels))
		}
		_, routed := t.installed[l.Prefix]
		if l.end().Add(t.config.Grace).After(now) {
			if l.Link.IsSingleIP() {
				l.Link = t.linkOf(l.Link).Masked()
			}
			t.addLink(l.Link)
			l.transactionTime = l.savedTransaction()
			t.restoreDeparture(l)
			t.putLease(l)
		} else if routed {
			ends[l.Prefix] = now.Add(adoptionGrace)
		}
	}
	t.noteFoundRoutes()
	for p, r := range t.installed {
		if !r.Via.IsValid() {
			continue
		}
		if l := t.leases[p]; l == nil {
			t.putLease(&Lease{Prefix: p, Until: ends[p], adopted: &r})
		} else if x := t.place(l); x.unsure && !t.hasMoved(&Lease{adopted: &r}, l) { // perhaps it was kept before, too
			unchecked := *l
			unchecked.unchecked = &r
			delete(t.moved, p)
			t.putLease(&unchecked)
		} else if !sameNextHop(x.route, r) {
			t.adoptRoute(l, r)
		}
	}
}

// savedTransaction computes the time of the last transaction for a lease from the state file. It returns the zero time for an overdue lease, because the
// servers have extended the end from which the time is computed.
func (l *Lease) savedTransaction() time.Time {
	if l.Overdue {
		return time.Time{}
	}
	return l.Until.Add(-time.Duration(l.Lifetime) * time.Second)
}

// restoreDeparture notes that the port of a saved lease is missing from a shared link.
func (t *Table) restoreDeparture(l *Lease) {
	if !l.NeedsAddress || len(l.Levels) == 0 {
		return
	}
	if a := l.Levels[t.ownLevel(l.Levels)].Link; len(t.byAddress[a]) == 0 {
		t.markDeparted(a)
	}
}

// checkRestored makes the comparison that Restore could not make, because it did not find the interface of l. It returns the lease that counts.
func (t *Table) checkRestored(l *Lease) *Lease {
	if r := l.unchecked; r != nil && sameNextHop(t.installed[l.Prefix], *r) {
		if x := t.place(l); !x.unsure && !sameNextHop(x.route, *r) {
			return t.adoptRoute(l, *r)
		}
	}
	return l
}

// adoptRoute replaces a lease of the state file by one that keeps the kernel's route, and returns that.
func (t *Table) adoptRoute(saved *Lease, r Route) *Lease {
	l := &Lease{Prefix: saved.Prefix, Until: saved.Until, Transaction: saved.Transaction, adopted: &r}
	delete(t.moved, l.Prefix)
	t.putLease(l)
	return l
}

func sameNextHop(a, b Route) bool { return a.Via == b.Via && a.Index == b.Index }
