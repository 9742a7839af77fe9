package copies

import (
	"slices"

	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// Limits on the number and the size of the facts of one address.
const (
	mostGone  = 16
	mostFacts = mostGone + 2*record.MaxAgents
	// MostOctets is the largest size of the encoded facts of an address.
	MostOctets = 56 << 10
)

// Prune removes the facts that are not needed any more. It returns the time at which the next fact can be removed, or record.Never. Call Prune after
// Derive, and pass the answer that Derive has returned. That answer and the facts' verdicts are out of date afterwards.
//
// If the remaining facts exceed mostFacts or MostOctets, Prune removes more of them. It begins with the facts that are Gone and not Held. If it must remove
// other facts too, it calls the function "lose" for each of those.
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

// The values of Fact.worth. If an address has too many facts, Prune removes those with the lowest value first.
const (
	worthOfGone uint8 = iota
	worthOfLease
	worthOfAnswer
	worthOfOwner
)

// fit reports whether the encoding of the facts has at most MostOctets octets.
func (all Facts) fit() bool {
	size := 0
	for i := range all {
		size += all[i].mostOctets()
	}
	return size <= MostOctets || len(new(Codec).Append(nil, all)) <= MostOctets
}

// keptUntil returns the time until which the fact x must be kept. Even a lease that is Gone is useful: if a server is restored from a backup, the fact
// shows that the restored copy is old. So such a lease is kept until it would have expired. But if its server does not have the lease any more, the fact is
// kept for at most a day.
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
		return record.Never // the lease has expired, but a server may have renewed it. The agents' next checks will tell
	case x.Held:
		return x.Expiry()
	case all.has(isCovered), !x.HasLease() && !x.Server.allLookedSince(x.Seen):
		return x.Seen + record.KeepEarlyEndFor
	case !x.HasLease():
		return now
	}
	return min(x.Expiry(), x.Seen+record.KeepEarlyEndFor)
}

// IsHistory reports whether the lease x is permanently Gone, and its server has since had a later lease. The result is false for a fact that has only an
// end and no lease, because such a fact is needed until all agents have checked their servers.
func (x *Fact) IsHistory() bool {
	isOver := x.Passed || (x.Renewed && x.End != NoEnd)
	return x.HasLease() && isOver && x.Use == Gone && !x.Held && (x.Settled || x.Renewed)
}

// Concern classifies an address that has facts. The store uses the class to find the addresses that a reader needs, or whose answer may change at the next
// look. A look is an agent's check of its server.
type Concern uint8

// The values of Concern. An address has the first that applies.
const (
	Withheld    Concern = iota // a DHCPv4 query must not get the answer "no lease"
	Conflicting                // a fact has a conflict, which is shown to operators
	Unsettled                  // a look may change the answer, or one server has deleted a lease that its partner still has
	Differing                  // the answer does not wait for a look, but the servers have different versions of the lease
	History                    // no fact is the answer; the facts only serve to recognize old data, as after a restore
	Concerns                   // the number of the values above
)

// Concern returns the Concern of the address. Call Derive first.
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
