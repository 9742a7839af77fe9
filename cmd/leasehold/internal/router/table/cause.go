package table

import "iter"

// Cause is the kind of a Problem. Problems with the same cause have the same cure.
type Cause int

// The causes.
const (
	NoRelayData      Cause = iota + 1 // the lease does not say where the client is
	WrongLease                        // a route for it would be unusable, or would take other traffic
	NoAddress                         // no customer interface has an address on its link
	NoInterface                       // the interface that its Interface-Id means does not exist
	NotListed                         // that interface exists, but does not match Config.Interfaces
	UnclearInterface                  // its relay data fits several interfaces, or contradicts the configuration
	InterfaceDown                     // administratively
	UpstreamRelay                     // as NoAddress, but its relay data has further levels
	FurtherRelay                      // it came through a relay that Config.Further does not allow
	NoPeer                            // the kernel does not know who is at the other end of the session
	SessionOver                       // the session in which the client got it has ended
	NoProof                           // the client may be in a session, but nothing proves which session that is
	Reassigned                        // the DHCP server has given the prefix to another client, and the leasequery servers do not have that lease
	NotInAnswer                       // the servers lack it
	UnknownLink                       // the servers do not know its link
	KernelRefuses                     // see Table.Refused
)

// Problems yields all problems after the last Plan, and the changes that the kernel has refused, in no order.
func (t *Table) Problems() iter.Seq[Problem] {
	return func(yield func(Problem) bool) {
		unrouted := t.findOldestUnrouted()
		for p, x := range t.problems {
			if x = t.explainSession(t.leases[p], x, unrouted); !yield(Problem{p, x.route, x.why, x.cause}) {
				return
			}
		}
		for p, why := range t.refused {
			if !yield(Problem{Prefix: p, Reason: why, Cause: KernelRefuses}) {
				return
			}
		}
	}
}

// explainSession returns the placement x of the lease l, with a more exact cause if the problem concerns a session. The customer may have hung up
// (SessionOver), or may be in a session that has no route (NoProof). "unrouted" is the oldest session without a route, or nil.
func (t *Table) explainSession(l *Lease, x placement, unrouted *port) placement {
	// If the session that fits the relay data already has routes, that session belongs to another customer.
	if x.cause == NoProof && len(t.routesOn[t.byName[x.dependencies[0].name]]) > 0 {
		x.cause = SessionOver
	}
	// When a session ends, its interface and its address disappear, but its lease stays. Nothing shows afterwards that the interface was a session. So on
	// a router that has had sessions, assume that a missing interface or address means an ended session.
	isGone := x.cause == NoInterface || x.cause == NoAddress
	if isGone && len(t.sessionAddresses) > 0 && x.route == (Route{}) {
		x.cause = SessionOver
	}
	switch {
	case x.cause != SessionOver || l == nil || l.adopted != nil:
	case len(t.ownLevels(l)) == 0:
		x.cause, x.why = NoRelayData, "the server has no relay data for it, so its session is not known"
	case !t.config.SubscriberAddresses && t.mayHaveAskedIn(l, unrouted):
		x.cause, x.why = NoProof, "its client may have dialled in again, and this router has not seen the server's reply"
	}
	return x
}
