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
		_, routed := t.installed[l.Prefix]
		if l.end().Add(t.config.Grace).After(now) {
			if t.addLink(l.Link); !l.Overdue {
				l.transactionTime = l.Until.Add(-time.Duration(l.Lifetime) * time.Second)
			}
			t.putLease(l)
		} else if routed {
			ends[l.Prefix] = now.Add(adoptionGrace)
		}
	}
	for p, r := range t.installed {
		if !r.Via.IsValid() {
			continue
		}
		if l := t.leases[p]; l == nil {
			t.putLease(&Lease{Prefix: p, Until: ends[p], adopted: &r})
		} else if x := t.place(l); x.unsure && !t.hasMoved(&Lease{adopted: &r}, l) { // it was kept before, too
			delete(t.moved, p)
		} else if x.route.Via != r.Via || x.route.Index != r.Index {
			delete(t.moved, p)
			t.putLease(&Lease{Prefix: p, Until: l.Until, Transaction: l.Transaction, adopted: &r})
		}
	}
}
