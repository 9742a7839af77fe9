package copies

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// The limits of one address.
const (
	mostGone  = 16
	mostFacts = mostGone + 2*record.MaxAgents
	// MostOctets is the largest size of the encoded facts of an address.
	MostOctets = 56 << 10
)

// Prune removes the facts that no longer matter. It returns when the next fact can be removed, or record.Never. Call it after Derive, with Derive's
// answer. The answer and the verdicts are out of date afterwards. If the address is full, Prune first removes facts that are gone. If it must remove
// other facts too, it calls lose for each.
func (all *Facts) Prune(a Answer, now Time, lose func(*Fact)) (next Time) {
	next, gone := record.Never, 0
	for i := len(*all) - 1; i >= 0; i-- { // the newest first
		x := &(*all)[i]
		switch isSpare := x.Use == Gone && !x.Held; {
		case x == a.Owner:
			x.worth = worthOfOwner
		case x == a.Version || x == a.Port:
			x.worth = worthOfAnswer
		default:
			if x.worth = worthOfLease; isSpare {
				x.worth, gone = worthOfGone, gone+1
			}
			until := all.keptUntil(x, now)
			if x.isRemoved = until <= now || (isSpare && gone > mostGone); !x.isRemoved {
				next = min(next, until)
			}
		}
	}
	all.Remove(func(x *Fact) bool { return x.isRemoved })
	for len(*all) > mostFacts || !all.fit() {
		least := 0
		for i := range *all {
			if (*all)[i].worth < (*all)[least].worth {
				least = i
			}
		}
		if x := &(*all)[least]; x.worth != worthOfGone {
			lose(x)
		}
		*all = slices.Delete(*all, least, least+1)
	}
	return next
}

// The order in which the facts of a full address are removed.
const (
	worthOfGone uint8 = iota
	worthOfLease
	worthOfAnswer
	worthOfOwner
)

// fit reports whether the octets of the facts are within MostOctets.
func (all Facts) fit() bool {
	size := 0
	for i := range all {
		size += all[i].mostOctets()
	}
	return size <= MostOctets || len(new(Codec).Append(nil, all)) <= MostOctets
}

// keptUntil returns until when x is needed. A lease that is gone still proves that a restored copy is old. So it is kept until it would have run
// out, but at most for a day.
func (all Facts) keptUntil(x *Fact, now Time) Time {
	isCovered := func(y *Fact) bool {
		return y != x && y.Use == Gone && (y.Held || !y.Settled) && y.HasLease() && covers(x, y) && y.Expiry() > now
	}
	switch {
	case x.Use == RanOut:
		return now
	case x.Use != Gone && x.Expiry() > now:
		return x.Expiry()
	case x.Use != Gone:
		return record.Never // the next look decides
	case x.Held:
		return x.Expiry()
	case all.has(isCovered), !x.HasLease() && !x.Server.allLookedSince(x.Seen):
		return x.Seen + record.KeepEarlyEndFor
	case !x.HasLease():
		return now
	}
	return min(x.Expiry(), x.Seen+record.KeepEarlyEndFor)
}

// IsHistory reports whether x is gone for good, and its server has since had a later lease. An end without a lease is never history, because it
// still waits for looks.
func (x *Fact) IsHistory() bool {
	isOver := x.Passed || (x.Renewed && x.End != NoEnd)
	return x.HasLease() && isOver && x.Use == Gone && !x.Held && (x.Settled || x.Renewed)
}

// Concern says why readers or the next look must find an address.
type Concern uint8

// The values of Concern. An address has the first that applies.
const (
	Withheld    Concern = iota // DHCPv4 must not deny a lease
	Conflicting                // operators are warned
	Unsettled                  // a look may change the answer, or one server has deleted a lease that its partner holds
	Differing                  // no look is awaited, but the servers have different versions of the lease
	History                    // the facts only guard against old data. None of them is the answer
	Concerns                   // how many values there are
)

// Concern returns the concern of the address, after Derive.
func (all Facts) Concern() Concern {
	var owner *Fact
	concern := History
	for i := range all {
		if all[i].IsAnswer {
			owner, concern = &all[i], Differing
		}
	}
	for i := range all {
		x := &all[i]
		isSettled := x.Use == Gone && (x.Settled || (x.Renewed && !x.Held))
		isOfAnswer := owner != nil && x.IsOfClient(owner)
		switch {
		case x.Withheld:
			return Withheld
		case x.Conflict != 0:
			concern = Conflicting
		case isOfAnswer && x.End == Deleted && !x.Held && !x.Renewed, !isSettled && (!isOfAnswer || x.Use != InUse):
			concern = min(concern, Unsettled)
		}
	}
	return concern
}
