package table

import (
	"bytes"
	"net/netip"
	"slices"

	"github.com/leasehold/leasehold/protocol/requestor"
)

// A route goes, or changes, only on evidence that is newer than its lease. A complete answer may lack leases that are in use: the policy
// may hide them, or the cluster was restored from a backup. Times are compared on the server's clock, by the base time of RFC 7653. A server
// that sends none is taken for the DHCP server itself, which is never behind its own leases.

// evidence is what the answer for a link shows.
type evidence struct {
	covers bool   // it has a client
	newest uint32 // the newest Transaction; 0 if it has no base time
}

func (e *evidence) add(transaction uint32) { e.covers, e.newest = true, max(e.newest, transaction) }

// doubt is about a lease that the servers do not confirm.
type doubt struct {
	why   string // its route stays
	older *Lease // what the servers have instead
	ended bool   // see ApplyChange
}

const (
	whyEmpty   = "the answer for its link is empty; see this router's stanza in the policy, and leasehold sources on a node"
	whyUnknown = "the servers do not know a link of its interface, or one of further_links"
	whyOlder   = "the servers lack its lease, and have no newer one on its link; see leasehold sources on a node"
)

// transactionOf returns the value for Lease.Transaction.
func transactionOf(c *requestor.Client) uint32 {
	if !c.HasBaseTime {
		return 0
	}
	return max(c.BaseTime-min(c.LastTransaction, c.BaseTime), 1)
}

// isOlder reports whether a client's last transaction was before that of a lease. Both times are differences of whole seconds, so a newer
// one may seem a second older. That is allowed for a change (asked is zero), which is news in any case.
func isOlder(c *requestor.Client, l *Lease, asked netip.Prefix) bool {
	slack := uint32(1)
	if asked.IsValid() {
		slack = 0
	}
	return c.HasBaseTime && transactionOf(c)+slack < l.Transaction && l.Transaction <= c.BaseTime+1 // else the server's clock was set back
}

// applyOlder takes a report l that is older than the lease.
func (t *Table) applyOlder(l, lease *Lease) {
	sameLevel := func(a, b Level) bool { return a.Link == b.Link && a.Peer == b.Peer && bytes.Equal(a.ID, b.ID) }
	if bytes.Equal(l.DUID, lease.DUID) && l.Address == lease.Address && slices.EqualFunc(l.Levels, lease.Levels, sameLevel) {
		if l.Transaction = lease.Transaction; l.Until.Before(lease.Until) {
			l.Until, l.Lifetime, l.AddressUntil = lease.Until, lease.Lifetime, lease.AddressUntil
		}
		t.put(l)
		return
	}
	d := doubt{why: whyOlder}
	if l.Link.IsValid() {
		d.older = l
	}
	t.doubts[l.Prefix], t.dirty[l.Prefix] = d, struct{}{}
}

// whyKept returns why a lease stays although the answers for its links lack it; "" if one of them shows that it has ended.
func (t *Table) whyKept(l *Lease, links []netip.Prefix) (why string) {
	for _, p := range links {
		switch shown := t.links[p].shown; {
		case shown.covers && (shown.newest == 0 || shown.newest > l.Transaction):
			return ""
		case shown.covers:
			why = whyOlder
		case why == "":
			why = whyEmpty
		}
	}
	return why
}
