package table

import (
	"net/netip"
	"slices"
	"time"
)

// adoptionGrace is how long a kernel route is kept after the start, if the state file says that its lease and its grace time have ended. The
// lease may have been renewed, and a server can confirm that in this time.
const adoptionGrace = time.Minute

// Restore is called once, after Update and SetRoutes, with the leases of the state file. The kernel's routes may be newer than
// that file. So they stay as they are until a server has answered, whatever the file says.
func (t *Table) Restore(saved []*Lease, now time.Time) {
	ends, clients := map[netip.Prefix]time.Time{}, map[netip.Addr]string{}
	for _, l := range saved {
		if l.Ended {
			t.ended[l.Prefix] = l
			continue
		}
		if len(l.Levels) > 0 { // only one of the sessions that shared a peer may be left
			peer := l.Levels[t.ownLevel(l.Levels)].Peer
			if other, seen := clients[peer]; seen && other != string(l.DUID) {
				t.sharedPeers[peer] = true
			}
			clients[peer] = string(l.DUID)
		}
		if l.InSession {
			t.expectSessions()
			t.noteSessionAddress(clientLink(l.Levels))
		}
		_, routed := t.installed[l.Prefix]
		if l.end().Add(t.config.Grace).After(now) {
			if l.Link.IsSingleIP() {
				l.Link = t.linkOf(l.Link).Masked()
			}
			if t.addLink(l.Link); !l.Overdue {
				l.transactionTime = l.Until.Add(-time.Duration(l.Lifetime) * time.Second)
			}
			t.putLease(l)
		} else if routed {
			ends[l.Prefix] = now.Add(adoptionGrace)
		}
	}
	t.foundOn = map[string]foundRoutes{}
	for p, r := range t.installed {
		if !r.Via.IsValid() {
			continue
		}
		if i := t.ports[r.Index]; i != nil && !i.Session {
			t.foundOn[i.Name] = foundRoutes{i.Addresses, append(t.foundOn[i.Name].prefixes, p)}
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

// foundRoutes is what an interface had at the start.
type foundRoutes struct{ addresses, prefixes []netip.Prefix }

// moveAdoptedRoutes gives an interface that was made anew the adopted routes of the one that had its name and addresses. A session gets none: these
// may have passed to another customer.
func (t *Table) moveAdoptedRoutes(to *port) {
	found := t.foundOn[to.Name]
	isMissing := func(a netip.Prefix) bool { return !slices.Contains(to.Addresses, a) } // a route may belong to the link of any address
	if to.Session || len(found.addresses) == 0 || slices.ContainsFunc(found.addresses, isMissing) {
		return
	}
	for _, p := range found.prefixes {
		if l := t.leases[p]; l != nil && l.adopted != nil && t.ports[l.adopted.Index] == nil {
			t.setAdoptedIndex(l, to.Index)
		}
	}
}

// detachAdoptedRoutes takes the index of a removed interface from its adopted routes, because another link may get that index. If the interface
// had no address, only the index can identify it, and they keep it.
func (t *Table) detachAdoptedRoutes(from *port) {
	found := t.foundOn[from.Name]
	if len(found.addresses) == 0 {
		return
	}
	for _, p := range found.prefixes {
		if l := t.leases[p]; l != nil && l.adopted != nil && l.adopted.Index == from.Index {
			t.setAdoptedIndex(l, 0)
		}
	}
}

func (t *Table) setAdoptedIndex(l *Lease, index int) {
	moved, r := *l, *l.adopted
	r.Index, moved.adopted = index, &r
	t.leases[l.Prefix], t.dirty[l.Prefix] = &moved, struct{}{}
}

func sameNextHop(a, b Route) bool { return a.Via == b.Via && a.Index == b.Index }
