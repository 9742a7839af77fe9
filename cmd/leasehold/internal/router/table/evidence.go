package table

import (
	"bytes"
	"net/netip"

	"github.com/leasehold/leasehold/protocol/requestor"
)

// A route is removed or changed only on evidence that is newer than its lease. A complete answer may lack leases that are in use: the
// policy may hide them, or the cluster was restored from a backup. Times are compared on the server's clock, by the base time of RFC 7653.
// A server that sends no base time is assumed to be the DHCP server itself, whose leases are always current.

// evidence shows how recent the answer for one link is. It maps each relay's link-address to the newest Lease.Transaction from that relay in the
// answer. Each relay has its own entry, because the policy may hide the clients of one relay, such as the partner router's relay.
type evidence map[netip.Addr]uint32

func (e evidence) add(l *Lease) {
	e[clientLink(l.Levels)] = max(e[clientLink(l.Levels)], l.Transaction)
}

// provesEnded reports whether the lease l, which is missing from the answer, has certainly ended. That is so if the answer has a newer
// transaction from l's relay, or if the server sends no base time. If l was adopted from a kernel route, its relay is unknown, so any relay
// counts.
func (e evidence) provesEnded(l *Lease) bool {
	for relay, newest := range e {
		if newest == 0 || newest > l.Transaction && (l.adopted != nil || relay == clientLink(l.Levels)) {
			return true
		}
	}
	return false
}

// doubt describes a lease that the servers do not confirm.
type doubt struct {
	why   string // why the lease keeps its route
	older *Lease // the older lease that the servers report instead
	ended bool   // ApplyChange has seen a newer change, which ends the lease
}

const (
	whyEmpty   = "the answer for its link is empty; if the servers are Leasehold's, see this router's stanza and leasehold sources"
	whyUnknown = "the servers do not know a link of its interface, or one of further_links"
	whyOlder   = "the servers lack its lease, and have no newer one from its relay; see this router's stanza and leasehold sources"
)

// serversLackNews reports whether the servers confirm a lease that is overdue. They then hear of no renewal, also of the leases that they lack.
func (t *Table) serversLackNews() bool {
	confirmed := t.overdue
	for p := range t.doubts {
		if t.leases[p].Overdue {
			confirmed--
		}
	}
	return confirmed > 0
}

// transactionOf returns the time of a client's last transaction, as a base time for Lease.Transaction. It returns 0 if the server sent no base time.
func transactionOf(c *requestor.Client) uint32 {
	if !c.HasBaseTime {
		return 0
	}
	return max(c.BaseTime-min(c.LastTransaction, c.BaseTime), 1)
}

// isOlder reports whether the last transaction of the reported client c is older than the transaction of the stored lease l. Both times are computed from
// whole seconds, so a newer transaction may seem one second older. If isChange is true, c was reported as a change. isOlder then ignores a difference of
// one second, because a change is always new.
func isOlder(c *requestor.Client, l *Lease, isChange bool) bool {
	slack := uint32(0)
	if isChange {
		slack = 1
	}
	return c.HasBaseTime && transactionOf(c)+slack < l.Transaction && l.Transaction <= c.BaseTime+1 // else the server's clock was set back
}

// applyOlder handles a reported lease (l) that is older than the stored lease (lease). If both have the same client at the same place, they are
// merged. Otherwise the stored lease stays, and is marked as in doubt.
func (t *Table) applyOlder(l, lease *Lease) {
	if bytes.Equal(l.DUID, lease.DUID) && l.Address == lease.Address && sameLevels(l.Levels, lease.Levels) {
		if l.Transaction = lease.Transaction; l.Until.Before(lease.Until) {
			l.Until, l.Lifetime, l.AddressUntil = lease.Until, lease.Lifetime, lease.AddressUntil
		}
		t.putLease(l)
		return
	}
	d := doubt{why: whyOlder, ended: t.doubts[l.Prefix].ended} // a round asks again after it has seen the end
	if l.Link.IsValid() {
		d.older = l
	}
	t.doubts[l.Prefix], t.dirty[l.Prefix] = d, struct{}{}
}

// whyKept returns the reason for keeping a lease that is missing from the answers for the given links. It returns "" if an answer proves that
// the lease has ended.
func (t *Table) whyKept(l *Lease, links []netip.Prefix) (why string) {
	for _, p := range links {
		switch lastAnswer := t.links[p].lastAnswer; {
		case lastAnswer.provesEnded(l):
			return ""
		case len(lastAnswer) > 0:
			why = whyOlder
		case why == "":
			why = whyEmpty
		}
	}
	return why
}
