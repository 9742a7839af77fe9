package table

import (
	"iter"
	"net/netip"
)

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
	OtherSession                      // the same, and the client has asked for it in another session, which is not known
	NotInAnswer                       // the servers lack it
	UnknownLink                       // the servers do not know its link
	KernelRefuses                     // see Table.Refused
)

func (t *Table) problem(p netip.Prefix, x placement) Problem {
	// A session takes its interface and its address with it, and its lease stays. Nothing shows afterwards that the interface was a session.
	if gone := x.cause == NoInterface || x.cause == NoAddress; gone && t.hasSessions && x.route == (Route{}) {
		x.cause = SessionOver
	}
	switch l := t.leases[p]; {
	case x.cause != SessionOver || l == nil || l.adopted != nil:
	case len(l.Levels) == 0:
		x.cause, x.why = NoRelayData, "the server has no relay data for it, so its session is not known"
	case !t.config.SubscriberAddresses && t.waitsInOtherSession(l):
		x.cause, x.why = OtherSession, "its client has dialled in again, and the lease names the former session"
	}
	return Problem{p, x.route, x.why, x.cause}
}

// Problems yields all problems after the last Plan, and the changes that the kernel has refused, in no order.
func (t *Table) Problems() iter.Seq[Problem] {
	return func(yield func(Problem) bool) {
		for p, x := range t.problems {
			if !yield(t.problem(p, x)) {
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
