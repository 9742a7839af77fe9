package copies

import (
	"bytes"

	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// Answer is the lease of an address. Its three fields are facts of one client, and often point to the same fact. All are nil if the address has no
// lease.
type Answer struct {
	Owner   *Fact // the fact of the server that the store records as the lease's owner
	Version *Fact // the fact with the client's last transaction
	Port    *Fact // the fact that gives the client's port; nil if no server knows the port
}

// Derive returns the lease of the address, and sets the Verdict of each fact. The result depends on the facts, their servers and the time. It does
// not depend on the order in which the servers have reported.
func (all Facts) Derive(ipv4 bool, now Time) (a Answer) {
	for i := range all {
		all[i].Use, all[i].Settled = all.useOf(&all[i], now)
	}
	first, use := all.chooseClient()
	// If it is uncertain whether the chosen client uses the address (Maybe), DHCPv4 gives no answer. DHCPv6 cannot stay silent, so it answers with that
	// client.
	if first != nil && (use != Maybe || !ipv4) {
		a = all.chooseLease(first)
	}
	for i := range all {
		x := &all[i]
		kind := all.conflictOf(x, first, &a, now)
		if x.IsNewConflict = kind != x.Conflict && kind != 0; kind != x.Conflict {
			x.Conflict, x.Since = kind, now
		}
		x.IsAnswer = x == a.Owner
		isAnswered := a.Owner != nil && x.IsOfClient(a.Owner)
		x.Withheld = ipv4 && !isAnswered && x.Expiry() > now && (x.Use >= Maybe || all.isStillThere(x))
	}
	return a
}

// isStillThere reports whether the server of x still has the lease x. Such a server may confirm the lease to the client without writing anything. The
// result is false if the server has no agent or is in maintenance. It is also false if another agent has seen the lease end in the same database.
func (all Facts) isStillThere(x *Fact) bool {
	return x.Held && x.Server.counts() && !all.has(func(y *Fact) bool { return shareDatabase(y, x) && covers(y, x) })
}

// UseOfClient returns the highest Use among the facts of the client of x.
func (all Facts) UseOfClient(x *Fact) (use Use) {
	for i := range all {
		if y := &all[i]; y.Use > use && y.IsOfClient(x) {
			use = y.Use
		}
	}
	return use
}

// chooseClient chooses the client that gets the address. It returns a fact of that client, and the client's Use. The fact is nil if the Use of all clients
// is Gone.
func (all Facts) chooseClient() (first *Fact, best Use) {
	for i := range all {
		x := &all[i]
		use := all.UseOfClient(x)
		if !x.HasLease() || use == Gone || use < best {
			continue
		}
		if use > best || all.follows(x, first) {
			first, best = x, use
		}
	}
	return first, best
}

// chooseLease builds the Answer for one client: among the facts of that client, it chooses the owner, the newest version and the port.
func (all Facts) chooseLease(client *Fact) (a Answer) {
	for i := range all {
		if x := &all[i]; x.Use != Gone && x.IsOfClient(client) && (a.Owner == nil || x.speaksBefore(a.Owner)) {
			a.Owner = x
		}
	}
	a.Version = a.Owner
	for i := range all {
		x := &all[i]
		// A fact that a server has only deleted can still give the version or the port, because a deletion does not undo the client's move or renewal.
		isOnlyDeleted := x.End != Released && !x.Renewed && x.Server.Source == a.Owner.Server.Source
		hasLapsed := x.Use == RanOut && x.Expiry() < a.Owner.At
		stillApplies := x.Use != Gone || (x.End == NoEnd && x.Renewed) || isOnlyDeleted
		if !x.HasLease() || !stillApplies || hasLapsed || !x.IsOfClient(a.Owner) {
			continue
		}
		if !x.Renewed && x.isNewer(a.Version) {
			a.Version = x
		}
		if x.HasPort && (a.Port == nil || all.follows(x, a.Port)) {
			a.Port = x
		}
	}
	return a
}

// isNewer reports whether x is a later transaction than y, or the same transaction with a later expiry.
func (x *Fact) isNewer(y *Fact) bool {
	isOneSource, later := x.Server.Source == y.Server.Source, x.stampAfter(y)
	mayBeCopy := later == 0 || (isOneSource && max(later, -later) == 1)
	switch {
	case mayBeCopy && (later == 0 || distance(x.Expiry(), y.Expiry()) > rounding):
		return x.Expiry()-rounding > y.Expiry()
	case isOneSource && distance(x.At, y.At) < rounding:
		return later > 0
	}
	return x.At > y.At
}

// speaksBefore reports whether x is a better choice than y for Answer.Owner. Call it only with two facts of the same client.
func (x *Fact) speaksBefore(y *Fact) bool {
	switch {
	case x.Use != y.Use:
		return x.Use > y.Use
	case x.isNewer(y), y.isNewer(x):
		return x.isNewer(y)
	case x.Server.Source != y.Server.Source:
		return x.Server.SourceName > y.Server.SourceName
	case x.Held != y.Held:
		return x.Held
	}
	return x.Seen >= y.Seen
}

// follows reports whether the lease x is later than the lease y. If isPassed is true for only one of the two, that lease is the earlier one. Otherwise the
// times of the transactions decide.
func (all Facts) follows(x, y *Fact) bool {
	xPassed, yPassed := all.isPassed(x), all.isPassed(y)
	switch {
	case xPassed != yPassed:
		return yPassed
	case x.At != y.At:
		return x.At > y.At
	case x.Server.Source != y.Server.Source:
		return x.Server.SourceName > y.Server.SourceName
	case !bytes.Equal(x.DUID, y.DUID):
		return bytes.Compare(x.DUID, y.DUID) > 0
	}
	return bytes.Compare(x.Port, y.Port) > 0
}

// isPassed reports whether some server has had the lease x or a renewal of x, and has then moved on to another client or port.
func (all Facts) isPassed(x *Fact) bool {
	return all.has(func(y *Fact) bool {
		if !y.Passed || !y.HasLease() || !y.IsOfClient(x) {
			return false
		}
		isNoNewer := x.IsCopyOf(y) || (x.stampAfter(y) < 0 && x.At <= y.At)
		return x.mayBeAtPortOf(y) && (isNoNewer || all.hasMovedWithin(y.Server, x))
	})
}

// hasMovedWithin reports whether the server s has a lease with the same client and stamp as x, but at another port. In that case the client has renewed and
// then moved within one second, and the agent of s may have reported only the move.
func (all Facts) hasMovedWithin(s *Server, x *Fact) bool {
	return all.has(func(z *Fact) bool {
		isElsewhere := x.HasPort && z.HasPort && !z.isAtPortOf(x)
		return z.Server == s && !z.Passed && z.Stamp == x.Stamp && isElsewhere && z.IsOfClient(x)
	})
}

// conflictOf returns the kind of conflict between the fact x and the answer a, or 0 if there is no conflict. The parameter "first" is the result of
// chooseClient. That parameter is also set when DHCPv4 stays silent about the address, although the answer is then empty.
func (all Facts) conflictOf(x, first *Fact, a *Answer, now Time) binding.ConflictKind {
	if !x.HasLease() || x.Expiry() <= now {
		return 0
	}
	isEndedElsewhere := func(y *Fact) bool { return y.Server.Source != x.Server.Source && covers(y, x) }
	// A lease whose Use is Maybe can be a conflict only if its own server has ended it. Without such an end, the copy is only outdated, and its agent has
	// not reported yet. If the two servers of the pair stayed in contact, the conflict is reported only after all agents have checked their servers again.
	isEndInDoubt := x.Use == Maybe && x.End != NoEnd && (!x.WasTogether() || x.Server.allLookedSince(x.Seen))
	switch {
	case x.Use == Gone:
		if x.Held && all.UseOfClient(x) == Gone && all.has(isEndedElsewhere) {
			return binding.EndedKind
		}
	case !x.IsOfClient(first):
		if x.Use == InUse || isEndInDoubt {
			return binding.ClientKind
		}
	case a.Owner == nil:
		if isEndInDoubt && x.End == Overwritten {
			return binding.ClientKind
		}
	case x.Held && x.Server.Source != a.Owner.Server.Source && x.Expiry()-record.ClockSlack > a.Version.Expiry():
		return binding.LifetimeKind
	}
	return 0
}

// StandsForConflict reports whether x is the fact that represents its conflict in the list for operators. Several facts can have the same source, client
// and kind of conflict. Only the last of them is listed.
func (all Facts) StandsForConflict(x *Fact) bool {
	for i := len(all) - 1; &all[i] != x; i-- {
		if y := &all[i]; y.Conflict == x.Conflict && y.Server.Source == x.Server.Source && y.IsOfClient(x) {
			return false
		}
	}
	return true
}

// Opponent returns the fact that is the other side of a conflict with x. If the address has a lease, the result is the fact that owns the lease. Otherwise
// it is the newest fact that ends x or belongs to another client. If there is no such fact either, the result is x itself.
func (all Facts) Opponent(x *Fact) *Fact {
	found := x
	for i := range all {
		y := &all[i]
		if y.IsAnswer {
			return y
		}
		contradicts := y != x && (covers(y, x) || !y.IsOfClient(x))
		if contradicts && (found == x || y.Seen >= found.Seen) {
			found = y
		}
	}
	return found
}

// LastSeen returns the latest Seen time among the facts.
func (all Facts) LastSeen() (t Time) {
	for i := range all {
		t = max(t, all[i].Seen)
	}
	return t
}
