package table

import (
	"maps"
	"net/netip"
	"slices"
	"time"
)

// A customer may return with a new link-local address, while somebody else has chosen its former one. Its own session then has no route, and no
// other lease explains that. Such a session is a rival of the one that has the lease's peer-address.

// rivals has the times at which unexplained sessions began, in order.
type rivals struct {
	strangers []time.Time // their peer address is in no lease
	silent    []time.Time // it is only in leases that are older than the session
}

// hasRival reports whether the last transaction of l may have come through another session than i. If so, the lease is placed again for a
// while, because another client's transaction may yet explain the rival.
func (t *Table) hasRival(l *Lease, i *port) bool {
	if t.rivals == nil {
		t.rivals = t.findRivals()
	}
	// Of the many who dial in together with their usual addresses, some have not asked yet.
	found := hasTimeBetween(t.rivals.strangers, i.PeerSince.Add(-sessionSlack), l.askedBy()) ||
		hasTimeBetween(t.rivals.silent, i.PeerSince.Add(sessionSlack), l.askedBy())
	if found && t.now().Sub(l.askSeen) < askTime {
		t.contested = append(t.contested, l.Prefix)
	}
	return found
}

// mayHaveLostRival reports whether a session without a route has ended since the router learned of the lease's last transaction.
func (t *Table) mayHaveLostRival(l *Lease) bool { return l.askSeen.Before(t.lastUnroutedEnd) }

// askedBy returns the latest time at which the last transaction may have been.
func (l *Lease) askedBy() time.Time {
	if latest := l.transactionTime.Add(ageRounding); latest.Before(l.askSeen) {
		return latest
	}
	return l.askSeen
}

func (t *Table) findRivals() *rivals {
	var r rivals
	for _, i := range t.ports {
		switch {
		case !t.isUnrouted(i):
		case len(t.leasesOfPeer[i.Peers[0]]) == 0:
			r.strangers = append(r.strangers, i.PeerSince)
		case !t.hasOtherClient(i.Peers[0], nil, i):
			r.silent = append(r.silent, i.PeerSince)
		}
	}
	slices.SortFunc(r.strangers, time.Time.Compare)
	slices.SortFunc(r.silent, time.Time.Compare)
	if len(r.strangers) == 0 {
		return &r
	}
	// Each client that has asked from a new address explains the last stranger before its transaction.
	for _, asked := range t.listAsksFromNewPeers() {
		n, _ := slices.BinarySearchFunc(r.strangers, asked.Add(time.Nanosecond), time.Time.Compare)
		if n > 0 && asked.Sub(r.strangers[n-1]) < askTime {
			r.strangers = slices.Delete(r.strangers, n-1, n)
		}
	}
	return &r
}

// listAsksFromNewPeers returns when the clients have asked whose peer-address no session has, in order.
func (t *Table) listAsksFromNewPeers() []time.Time {
	asked := map[netip.Addr]time.Time{}
	for p := range t.problems {
		if l := t.leases[p]; l != nil && l.Redialed {
			if level, _ := t.findPeerSession(l); len(t.byPeer[level.Peer]) == 0 && t.sessionAddresses[level.Link] {
				asked[level.Peer] = l.askedBy()
			}
		}
	}
	return slices.SortedFunc(maps.Values(asked), time.Time.Compare)
}

// hasTimeBetween reports whether one of the sorted times is between two others, or equal to one.
func hasTimeBetween(sorted []time.Time, from, to time.Time) bool {
	n, _ := slices.BinarySearchFunc(sorted, from, time.Time.Compare)
	return n < len(sorted) && !sorted[n].After(to)
}
