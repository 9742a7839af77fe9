package table

import (
	"bytes"
	"net/netip"
	"slices"
	"time"
)

// Kea keeps a lease's former relay data when a Request gets that lease. The server's reply has the present relay data. But a reply only says where a
// lease is. A prefix has no route until a leasequery server has the lease, with the same client.

// mostParkedReplies bounds the replies that wait for their lease.
const mostParkedReplies = 1 << 18

// Exchange is a client's message to this router's relay, and the DHCP server's reply to it.
type Exchange struct {
	DUID                []byte
	Prefixes, Addresses []netip.Prefix // what the reply grants
	Levels              []Level        // of the Relay-Reply; the first is this router's
	Client, Server      int            // the indexes of the interfaces on which the two messages have arrived
	Asked, Answered     time.Time
}

// Reply is where the last reply for a prefix went.
type Reply struct {
	DUID    []byte    `json:"duid"`
	Levels  []Level   `json:"levels"` // the first is this router's
	At      time.Time `json:"at"`
	Session int       `json:"session,omitempty"` // the index of the client's interface, if that is a session; valid until the next boot
}

// NoteExchange stores where the reply of e went, and reports whether it has stored that. It ignores a reply that a customer may have forged.
func (t *Table) NoteExchange(e *Exchange) bool {
	client := t.customerPort(t.InterfaceName(e.Client))
	if client == nil || !t.mayLeadToServer(e.Server, client) || !t.mayRelayFor(client, clientLink(e.Levels[1:])) {
		return false
	}
	r := &Reply{DUID: e.DUID, Levels: e.Levels, At: e.Answered}
	if client.Session {
		if r.Session = client.Index; !client.wasUpAt(e.Asked) { // the interface has passed to the next customer meanwhile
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

// mayLeadToServer reports whether the DHCP server may be behind the interface with the index: no customer is known to be there. The interface may
// belong to another VRF.
func (t *Table) mayLeadToServer(index int, client *port) bool {
	p := t.customerPort(t.InterfaceName(index))
	return p == nil || (t.listsUplinks() && p != client && !p.Session && len(t.routesOn[p.Index]) == 0)
}

// findReply returns the reply that counts for the lease l, or nil. A reply no longer counts if the server has written relay data later.
func (t *Table) findReply(l *Lease) *Reply {
	r := t.parked[l.Prefix]
	if !r.isFor(l) && t.Has(l.Prefix, l.DUID) {
		r = t.leases[l.Prefix].Reply
	}
	if !r.isFor(l) || r.isBefore(l.written.transaction) {
		return nil
	}
	if r.Session == 0 && !l.InSession && sameLevels(r.Levels, l.Levels) { // the reply adds nothing
		return nil
	}
	return r
}

func (r *Reply) isFor(l *Lease) bool { return r != nil && bytes.Equal(r.DUID, l.DUID) }

// isReassigned reports whether the server has given the prefix of l to another client since, and the cluster has not said so yet.
func (t *Table) isReassigned(l *Lease) bool {
	r := t.parked[l.Prefix]
	return r != nil && !r.isFor(l) && r.At.Sub(l.transactionTime) > ageRounding
}

// park keeps a reply for the next lease of its prefix, unless a later reply is kept already. r may be nil.
func (t *Table) park(p netip.Prefix, r *Reply) {
	if later := t.parked[p]; r != nil && (later == nil || later.At.Before(r.At)) {
		t.parked[p] = r
	}
}

func (r *Reply) isBefore(transaction time.Time) bool {
	return transaction.Sub(r.At) > ageRounding+time.Second
}

// ownLevels returns the newest relay data of a lease, from the level of this router's relay inward.
func (t *Table) ownLevels(l *Lease) []Level {
	if l.Reply != nil {
		return l.Reply.Levels
	}
	return l.Levels[t.ownLevel(l.Levels):]
}

// RestoreReplies restores the replies of the state file. Call it after Update and SetRoutes, and before Restore. A route to a session may be newer
// than the file. The kernel removes such a route when the session ends. So a route that still exists was proven for the present session, and counts
// as a reply.
func (t *Table) RestoreReplies(saved []*Lease) {
	for _, l := range saved {
		if i := t.ports[t.installed[l.Prefix].Index]; !l.Ended && i != nil && i.isCustomerSession() && len(t.ownLevels(l)) > 0 {
			at := slices.MaxFunc([]time.Time{i.PeerSince, l.savedTransaction()}, time.Time.Compare)
			l.Reply = &Reply{DUID: l.DUID, Levels: t.ownLevels(l), At: at, Session: i.Index}
		}
		t.park(l.Prefix, l.Reply)
	}
}
