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
	NoProof                           // the client may be in a session, but nothing proves in which
	Reassigned                        // the DHCP server has given it to another client, and the servers lack that lease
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

// explainSession corrects the cause of a problem with a lease's route. The customer may have hung up, or may be in a session that has no route.
// unrouted is the oldest session without a route, or nil.
func (t *Table) explainSession(l *Lease, x placement, unrouted *port) placement {
	if x.cause == NoProof && len(t.routesOn[t.byName[x.dependencies[0].name]]) > 0 { // the matching session belongs to another customer
		x.cause = SessionOver
	}
	// A session takes its interface and its address with it, and its lease stays. Nothing shows afterwards that the interface was a session.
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
