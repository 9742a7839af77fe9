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
	RanOut     // the lease has expired, and no server can have renewed it. It can still be the answer until the store ends it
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
			isSettled = isSettled || y.Server.wasAlone(y, y.Seen) || y.Server.allLookedSince(y.Seen)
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

// covers reports whether the fact y has an end that also applies to the lease x. An end applies to a client, not to one transaction. So it also applies to
// earlier renewals of that client which the agent of y never saw.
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
	case x.Server.Source != y.Server.Source || x.stampAfter(y) < 0:
		// The stamp of x is older, or the stamps cannot be compared because two sources use different clocks. So only the times decide.
		return x.At <= y.EndAt
	}
	return x.At < y.EndAt-rounding && Time(x.stampAfter(y))*1000 < y.EndAt-y.At-rounding
}

// needsNoPartner reports whether the end y is enough to make the lease x Gone, without a confirmation by a partner server. This is row 2 of the table "Who
// may use the address" in DESIGN.md.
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

// isOwnDecline reports whether y is a decline that was certainly sent by the client of y. A decline that names no client may instead come from another
// client, which got the address from the partner server. That is ruled out if the partner has had a lease of the client of y too.
func (all Facts) isOwnDecline(y *Fact) bool {
	return y.Reason == binding.Declined && all.has(func(z *Fact) bool { return z.Server != y.Server && z.HasLease() && z.IsOfClient(y) })
}

// shareDatabase reports whether y and x come from two different agents that have read the same lease database.
func shareDatabase(y, x *Fact) bool {
	return y.Server != x.Server && y.Server.Database != 0 && y.Server.Database == x.Server.Database && y.Memory == x.Memory
}

// outdates reports whether the end y, reported by another server, shows that the copy x is out of date. This requires that the server of x cannot confirm
// its copy: that server is in maintenance, has no agent, or does not have the copy any more.
func outdates(y, x *Fact) bool {
	switch {
	case y.Server == x.Server:
		return false
	case x.Server.Maintenance != 0:
		return y.Seen >= x.Server.Maintenance
	case !x.Server.Runs: // for example, the old server after a migration
		isReported := y.End >= Deleted && y.Server.Runs && !y.isInferred()
		return isReported || !x.Held
	}
	return !x.Held && x.Unseen
}

// hasOvertaken reports whether the lease y has probably replaced the copy x already. That is the case if the partner of the server of x has later given the
// address to another client, while the pair was in contact. The result becomes false once the agent of x has checked its server later than the transaction
// y.
func hasOvertaken(y, x *Fact) bool {
	isPartner := y.Server != x.Server && y.Server.Source == x.Server.Source && x.Server.counts()
	isLater := y.HasLease() && y.stampAfter(x) > 0 && y.At > x.Server.Looked
	return x.Held && isPartner && isLater && x.WasTogether() && !y.IsOfClient(x)
}

// WasTogether reports whether the servers of the pair have stayed in contact since the transaction x, as far as the agents have seen.
func (x *Fact) WasTogether() bool { return x.Server.Apart <= x.At }

// mayBeAtPartner reports whether the server of x may have a partner with another lease of the address. Such a partner may overwrite x with its own lease.
func (x *Fact) mayBeAtPartner() bool {
	// After the agent of x is renamed or retired, HasPartner is false. But if an earlier Derive has set x.Use to Maybe, there may still be a partner.
	wasInDoubt := !x.Server.Runs && x.Use == Maybe
	return x.Server.HasPartner || wasInDoubt || (x.Server.IsOnlyWitness && !x.WasTogether())
}

// wasAlone reports whether the server s had no contact with its partner, from before the transaction x until after the time t.
func (s *Server) wasAlone(x *Fact, t Time) bool {
	return x.HasLease() && s.AloneFrom != 0 && s.AloneFrom < x.At && t < s.AloneTo
}

// isConfirmed reports whether the end y of the lease x is certain. That is the case if a second server has ended x too. It is also the case if another
// client got the address between two sessions of the agent, while the pair was in contact: then the agent has only missed the release. This is row 4 of the
// table "Who may use the address" in DESIGN.md.
func (all Facts) isConfirmed(y, x *Fact) bool {
	if y.End == Overwritten && y.Unseen && x.WasTogether() {
		return true
	}
	return all.has(func(z *Fact) bool { return z.Server != y.Server && covers(z, x) })
}

// isTrueDeletion reports whether the deletion y was meant for the client of x, and no partner has that client's lease. A deletion can remove the wrong
// client's lease: Kea forwards a release to its partner, and the partner then deletes whichever lease it has at the address. This is row 5 of the table
// "Who may use the address" in DESIGN.md.
func (all Facts) isTrueDeletion(y, x *Fact, now Time) bool {
	// A rival is a client that had a lease of the address at about the same time, and that the server of y has never had. The deletion may have been meant
	// for the rival.
	isRival := func(z *Fact) bool {
		overlaps := z.HasLease() && z.Expiry() > now && z.At < y.Seen && (z.End == NoEnd || z.Held || z.Seen > x.At)
		return overlaps && !all.has(func(w *Fact) bool { return w.Server == y.Server && w.IsOfClient(z) })
	}
	if y.End < Deleted || (!y.Server.wasAlone(y, y.Seen) && y.Server.PartnersLooked <= y.Seen) {
		return false
	}
	// The deletion happened between the transaction y and the agent's reading. If there is a rival, one of the two servers must have had no contact in
	// all that time. The margin is needed because an agent notices a restored contact late.
	until := y.Seen - Time(y.Delay)*1000 + record.AgeSlack
	return y.Server.wasAlone(y, until) || !all.has(func(z *Fact) bool { return isRival(z) && !z.Server.wasAlone(y, until) })
}
