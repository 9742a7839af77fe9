package table

import (
	"bytes"
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/leasehold/leasehold/protocol/requestor"
)

// This file handles partial answers. A node gives a partial answer if it is cut off from the cluster, or gets no updates from an agent. The answer has the
// leases that the node last knew. The router's own leases may be newer, so a partial answer only fills gaps in the table.

// The table remembers an ended lease for Config.Grace, but at least for minEndMemory and at most for maxEndMemory. minEndMemory is how long a node keeps giving
// partial answers by default.
const minEndMemory, maxEndMemory = 24 * time.Hour, 7 * 24 * time.Hour

// PartialAnswer returns a function that stores the clients of one partial answer for a link. asked is when the query was sent.
func (t *Table) PartialAnswer(link netip.Prefix, asked time.Time) func(*requestor.Client) {
	var previous Lease // several answers may be read at once
	return func(c *requestor.Client) {
		if c.Unreadable {
			return
		}
		found := t.locateClient(c, link.Masked(), asked, &previous)
		found.Partial, found.round = true, 0 // it confirms nothing
		for p, isAddress := range t.listRouted(c, &found) {
			found.IsAddress = isAddress
			if l, old, same := t.reportedLease(found, c, p, asked); p.Valid > 0 && t.mayReplace(&l, old, same, asked) && !t.isOutdated(&l) {
				t.putLease(&l)
			}
		}
	}
}

// isNewer reports whether the transaction of l is surely later than that of other; see isOlder for the second. The age of an adopted route is
// not known.
func isNewer(l, other *Lease) bool {
	return other.adopted == nil && l.Transaction > other.Transaction+1
}

// mayReplace reports whether l, from a partial answer, may take the place of old, the stored lease of its prefix.
func (t *Table) mayReplace(l, old *Lease, same bool, now time.Time) bool {
	if old == nil {
		return true
	}
	if r := old.adopted; r != nil { // unlike the lease, an adopted route cannot follow its link to another interface
		route := t.place(l).route
		return route != Route{} && sameNextHop(route, *r)
	}
	extends := same && old.end().Before(now) && !isNewer(old, l) && !t.hasMoved(old, l)
	return (extends || isNewer(l, old)) && (t.place(l).route != Route{} || t.installed[l.Prefix] == Route{})
}

// isOutdated reports whether the router has seen l end, or has a newer lease of another client for a longer or shorter prefix.
func (t *Table) isOutdated(l *Lease) bool {
	if e := t.ended[l.Prefix]; e != nil && (!isNewer(l, e) || l.transactionTime.Sub(e.Until) <= time.Second) { // ages are whole seconds
		return true
	}
	for p := range overlapping(&t.leaseTree, l.Prefix) {
		if other := t.leases[p]; p != l.Prefix && !bytes.Equal(other.DUID, l.DUID) && !isNewer(l, other) {
			return true
		}
	}
	return false
}

// endLease removes a lease on the word of a server. It notes that, so that no partial answer brings the lease back.
func (t *Table) endLease(p netip.Prefix, now time.Time) {
	if l := t.leases[p]; l != nil {
		t.removeLease(p)
		t.ended[p] = &Lease{Prefix: p, Link: cmp.Or(l.Link, p), Transaction: l.Transaction, Until: now, Ended: true} // the state file needs a link
	}
}

func (t *Table) forgetEnds(now time.Time) {
	maps.DeleteFunc(t.ended, func(_ netip.Prefix, e *Lease) bool {
		return now.Sub(e.Until) > min(max(t.config.Grace, minEndMemory), maxEndMemory)
	})
	maps.DeleteFunc(t.sessionEnds, func(_ string, end time.Time) bool { return now.Sub(end) > minEndMemory })
	maps.DeleteFunc(t.parked, func(p netip.Prefix, r *Reply) bool { return t.leases[p] == nil && now.Sub(r.At) > minEndMemory })
}

// State returns what must be saved for Restore: the result of Leases, the records of ended leases, and the replies that wait for their lease (t.parked).
// Each such reply is stored as a Lease with both Ended and Reply set. That entry only carries the reply, and does not mean that a lease has ended.
func (t *Table) State() []*Lease {
	all := slices.AppendSeq(t.Leases(), maps.Values(t.ended))
	for p, r := range t.parked {
		all = append(all, &Lease{Prefix: p, Link: p, Until: r.At, Ended: true, Reply: r})
	}
	return all
}
