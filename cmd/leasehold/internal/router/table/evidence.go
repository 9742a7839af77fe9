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

// evidence is what the answer for a link shows: the newest Transaction behind each relay, by its link-address. The policy may hide the
// clients of one relay of a link, such as the partner's.
type evidence map[netip.Addr]uint32

func (e evidence) add(l *Lease) {
	e[clientLink(l.Levels)] = max(e[clientLink(l.Levels)], l.Transaction)
}

// outdates reports whether the answer would have had a lease that is still in use. The relay of an adopted route is not known.
func (e evidence) outdates(l *Lease) bool {
	for relay, newest := range e {
		if newest == 0 || newest > l.Transaction && (l.adopted != nil || relay == clientLink(l.Levels)) {
			return true
		}
	}
	return false
}

// doubt is about a lease that the servers do not confirm.
type doubt struct {
	why   string // its route stays
	older *Lease // what the servers have instead
	ended bool   // see ApplyChange
}

const (
	whyEmpty   = "the answer for its link is empty; if the servers are Leasehold's, see this router's stanza and leasehold sources"
	whyUnknown = "the servers do not know a link of its interface, or one of further_links"
	whyOlder   = "the servers lack its lease, and have no newer one from its relay; see this router's stanza and leasehold sources"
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
		case shown.outdates(l):
			return ""
		case len(shown) > 0:
			why = whyOlder
		case why == "":
			why = whyEmpty
		}
	}
	return why
}
