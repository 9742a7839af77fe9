package table

import (
	"bytes"
	"net/netip"
	"slices"
	"time"
)

// This file uses the DHCP server's replies to find out where a client is now. The relay data in a lease can be outdated: when a client gets its existing
// lease again with a Request, Kea keeps the former relay data. The server's reply always has the current relay data. But a reply alone creates no route. A
// prefix gets a route only when a leasequery server also reports its lease, for the same client.

// mostParkedReplies limits how many replies the table keeps for leases that no leasequery server has reported yet.
const mostParkedReplies = 1 << 18

// Exchange is a client's message to this router's relay, and the DHCP server's reply to it.
type Exchange struct {
	DUID                []byte
	Prefixes, Addresses []netip.Prefix // the prefixes and addresses that the reply grants
	Levels              []Level        // the relay levels of the Relay-Reply; the first level is that of this router's relay
	Client, Server      int            // the indexes of the interfaces on which the client's message and the server's reply arrived
	Asked, Answered     time.Time
}

// Reply records to which client, and through which relays, the DHCP server sent its last reply for a prefix.
type Reply struct {
	DUID    []byte    `json:"duid"`
	Levels  []Level   `json:"levels"` // the first level is that of this router's relay
	At      time.Time `json:"at"`
	Session int       `json:"session,omitempty"` // the index of the client's interface if that is a session, else 0; valid until the next boot
}

// NoteExchange records where the reply in the exchange e was sent, and reports whether it has accepted the reply. It ignores a reply that a customer may
// have forged.
func (t *Table) NoteExchange(e *Exchange) bool {
	client := t.customerPort(t.InterfaceName(e.Client))
	if client == nil || !t.mayLeadToServer(e.Server, client) || !t.mayRelayFor(client, clientLink(e.Levels[1:])) {
		return false
	}
	r := &Reply{DUID: e.DUID, Levels: e.Levels, At: e.Answered}
	if client.Session {
		// Ignore the reply if the session began after the client's message. The interface then belongs to the next customer.
		if r.Session = client.Index; !client.wasUpAt(e.Asked) {
			return false
		}
	}
	needsNoRoute := func(a netip.Prefix) bool { return !t.needsHostRoute(a.Addr(), e.Levels) }
	for _, p := range slices.Concat(e.Prefixes, slices.DeleteFunc(e.Addresses, needsNoRoute)) {
		if l := t.leases[p]; l != nil {
			d, isInDoubt := t.doubts[p]
			t.parked[p] = r
			if t.putLease(new(*l)); isInDoubt {
				t.doubts[p] = d
			}
		} else if len(t.parked) < mostParkedReplies {
			t.parked[p] = r
			t.version++
		}
	}
	return true
}

// Has reports whether the table has a lease of the prefix for the client.
func (t *Table) Has(p netip.Prefix, duid []byte) bool {
	return t.leases[p] != nil && bytes.Equal(t.leases[p].DUID, duid)
}

// mayLeadToServer reports whether the DHCP server may be behind the interface with the given index. This is the case if no customer is known to be behind
// that interface. The interface may be unknown to the table, because it may belong to another VRF.
func (t *Table) mayLeadToServer(index int, client *port) bool {
	p := t.customerPort(t.InterfaceName(index))
	return p == nil || (t.listsUplinks() && p != client && !p.Session && len(t.routesOn[p.Index]) == 0)
}

// findReply returns the DHCP server's reply that shows where the client of the lease l is, or nil. It ignores a reply if the server wrote the lease's
// relay data after that reply.
func (t *Table) findReply(l *Lease) *Reply {
	r := t.parked[l.Prefix]
	if !r.isFor(l) && t.Has(l.Prefix, l.DUID) {
		r = t.leases[l.Prefix].Reply
	}
	if !r.isFor(l) || r.isBefore(l.written.transaction) {
		return nil
	}
	if r.Session == 0 && !l.InSession && sameLevels(r.Levels, l.Levels) { // the reply has no information that the lease does not have
		return nil
	}
	return r
}

func (r *Reply) isFor(l *Lease) bool { return r != nil && bytes.Equal(r.DUID, l.DUID) }

// isReassigned reports whether the DHCP server has given the prefix of l to another client since the last transaction of l. Only the server's reply shows this:
// the cluster has not reported the new lease yet.
func (t *Table) isReassigned(l *Lease) bool {
	r := t.parked[l.Prefix]
	return r != nil && !r.isFor(l) && r.At.Sub(l.transactionTime) > ageRounding
}

// park keeps the reply r until the next lease of the prefix p is reported. It does nothing if r is nil, or if a later reply is already kept.
func (t *Table) park(p netip.Prefix, r *Reply) {
	if later := t.parked[p]; r != nil && (later == nil || later.At.Before(r.At)) {
		t.parked[p] = r
	}
}

func (r *Reply) isBefore(transaction time.Time) bool {
	return transaction.Sub(r.At) > ageRounding+time.Second
}

// ownLevels returns the relay levels of a lease, from the level of this router's relay towards the client. If the lease has a Reply, the levels come from
// that reply, because they are newer.
func (t *Table) ownLevels(l *Lease) []Level {
	if l.Reply != nil {
		return l.Reply.Levels
	}
	return l.Levels[t.ownLevel(l.Levels):]
}

// RestoreReplies restores the DHCP server's replies from the leases of the state file. Call it after Update and SetRoutes, and before Restore.
//
// If the kernel's route of a lease leads to a session, RestoreReplies creates a reply from that route, which may be newer than the file. The kernel removes
// such a route when the session ends. So a route that still exists proves, as a reply does, that the client is in the current session.
func (t *Table) RestoreReplies(saved []*Lease) {
	for _, l := range saved {
		if i := t.ports[t.installed[l.Prefix].Index]; !l.Ended && i != nil && i.isCustomerSession() && len(t.ownLevels(l)) > 0 {
			at := slices.MaxFunc([]time.Time{i.PeerSince, l.savedTransaction()}, time.Time.Compare)
			l.Reply = &Reply{DUID: l.DUID, Levels: t.ownLevels(l), At: at, Session: i.Index}
		}
		t.park(l.Prefix, l.Reply)
	}
}
