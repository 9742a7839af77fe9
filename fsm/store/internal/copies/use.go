package copies

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// Use says whether a client may still use a lease.
type Use uint8

// The values of Use. The Use of a client is the highest Use among its facts.
const (
	Gone   Use = iota
	RanOut     // expired, and no server can have renewed the lease. It can be the answer only until the store ends it
	Maybe
	InUse
)

// useOf applies the table "Who may use the address" of DESIGN.md to x. The first row that matches decides. isSettled is true if x stays Gone,
// whatever is later learned about the servers.
func (all Facts) useOf(x *Fact, now Time) (use Use, isSettled bool) {
	if !x.HasLease() || x.Settled || (x.Renewed && !x.Held) {
		return Gone, x.Settled
	}
	var isEnded, isOutdated, isExplained bool
	for i := range all {
		y := &all[i]
		if !covers(y, x) {
			isOutdated = isOutdated || hasOvertaken(y, x)
			continue
		}
		isEnded = isEnded || needsNoPartner(y, x) || all.isOwnDecline(y)
		isOutdated = isOutdated || outdates(y, x)
		if all.isConfirmed(y, x) || all.isTrueDeletion(y, x, now) {
			isExplained = true
			isSettled = isSettled || y.wasAlone(0) || y.Server.allLookedSince(y.Seen)
		}
	}
	switch {
	case isEnded:
		return Gone, true
	case (x.Held || x.End == NoEnd) && !isOutdated:
		use = InUse
	case isExplained:
		return Gone, isSettled
	default:
		use = Maybe
	}
	if x.Expiry() <= min(now, x.Server.Complete) {
		return RanOut, false
	}
	return use, false
}

// covers reports whether y has an end that covers the lease x. An end applies to a client, so it also covers renewals that the agent never saw.
func covers(y, x *Fact) bool {
	switch {
	case y.End == NoEnd:
		return false
	case y == x:
		return true
	case !y.IsOfClient(x), y.Server == x.Server && (y.Renewed || !y.HasLease()):
		return false
	case !y.HasLease():
		return x.At <= y.EndAt || (y.Stamp != 0 && x.Stamp == y.Stamp)
	case x.IsCopyOf(y):
		return true
	case x.Server.Source != y.Server.Source || x.stampAfter(y) < 0: // two sources make their stamps by different clocks
		return x.At <= y.EndAt
	}
	return x.At < y.EndAt-rounding && Time(x.stampAfter(y))*1000 < y.EndAt-y.At-rounding
}

// needsNoPartner reports whether the end y needs no partner to confirm it (row 2).
func needsNoPartner(y, x *Fact) bool {
	s := y.Server
	switch {
	case y.End == Released:
		return true
	case y.mayBeAtPartner() || s.Source != x.Server.Source:
		return false
	case s == x.Server:
		return !x.Held
	}
	return outdates(y, x) || (shareDatabase(y, x) && !y.isInferred())
}

// isOwnDecline reports whether y is a decline, and surely comes from the client of y. That is so if the partner has had the same client: then the
// partner has given the address to no other client.
func (all Facts) isOwnDecline(y *Fact) bool {
	return y.Reason == binding.Declined && all.has(func(z *Fact) bool { return z.Server != y.Server && z.HasLease() && z.IsOfClient(y) })
}

// shareDatabase reports whether two agents have read y and x in one database.
func shareDatabase(y, x *Fact) bool {
	return y.Server != x.Server && y.Server.Database != 0 && y.Server.Database == x.Server.Database && y.Memory == x.Memory
}

// outdates reports whether the end y comes from another server, and the server of x cannot confirm its own copy. A server cannot confirm a copy if
// it is in maintenance, has no agent, or lacks the copy.
func outdates(y, x *Fact) bool {
	switch {
	case y.Server == x.Server:
		return false
	case x.Server.Maintenance != 0:
		return y.Seen >= x.Server.Maintenance
	case !x.Server.Runs: // as after a migration
		isReported := y.End >= Deleted && y.Server.Runs && !y.isInferred()
		return isReported || !x.Held
	}
	return !x.Held && x.Unseen
}

// hasOvertaken reports whether a working pair has given the address to the client of y, and the agent of the copy x has not looked since.
func hasOvertaken(y, x *Fact) bool {
	isPartner := y.Server != x.Server && y.Server.Source == x.Server.Source && x.Server.counts()
	isLater := y.HasLease() && y.stampAfter(x) > 0 && y.At > x.Server.Looked
	return x.Held && isPartner && isLater && x.WasTogether() && !y.IsOfClient(x)
}

// WasTogether reports whether no agent has seen the pair apart since the transaction x.
func (x *Fact) WasTogether() bool { return x.Server.Apart <= x.At }

// mayBeAtPartner reports whether a partner may hold another lease of the address, and may overwrite x with that lease.
func (x *Fact) mayBeAtPartner() bool {
	wasInDoubt := !x.Server.Runs && x.Use == Maybe // before its agent was renamed or retired
	return x.Server.HasPartner || wasInDoubt || (x.Server.IsOnlyWitness && !x.WasTogether())
}

// wasAlone reports whether the server has granted and ended the lease x without contact to its partner. The server must also have stayed without
// contact for the time "further" after the end.
func (x *Fact) wasAlone(further Time) bool {
	s := x.Server
	return x.HasLease() && s.AloneFrom != 0 && s.AloneFrom < x.At && x.Seen+further < s.AloneTo
}

// isConfirmed reports whether the end y of the lease x is confirmed (row 4). Either a second server has ended x too, or an agent has only missed the
// release.
func (all Facts) isConfirmed(y, x *Fact) bool {
	if y.End == Overwritten && y.Unseen && x.WasTogether() {
		return true
	}
	return all.has(func(z *Fact) bool { return z.Server != y.Server && covers(z, x) })
}

// isTrueDeletion reports whether the deletion y was meant for the client of x, and no partner has that client's lease (row 5). A deletion can hit
// the wrong client: Kea passes a release on, and the partner then deletes any lease that it has at the address.
func (all Facts) isTrueDeletion(y, x *Fact, now Time) bool {
	isRival := func(z *Fact) bool { // a client of that time, whom the server of y has never had
		overlaps := z.HasLease() && z.Expiry() > now && z.At < y.Seen && (z.End == NoEnd || z.Held || z.Seen > x.At)
		return overlaps && !all.has(func(w *Fact) bool { return w.Server == y.Server && w.IsOfClient(z) })
	}
	if y.End < Deleted || (!y.wasAlone(0) && y.Server.PartnersLooked <= y.Seen) {
		return false
	}
	return y.wasAlone(record.AgeSlack) || !all.has(isRival) // an agent learns late that the pair has healed
}
