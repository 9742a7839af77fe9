package copies

import (
	"github.com/leasehold/leasehold/fsm/binding"
	"github.com/leasehold/leasehold/fsm/store/internal/record"
)

// Reporter describes the sender of a report: one session of an agent or of a command.
type Reporter struct {
	Server *Server
	Origin
	IsListing bool // true if the report is part of a resync; false if the report is a change that has just happened
}

// Signs holds evidence, from one reported lease, on whether the server has lost data or was restored from a backup.
type Signs struct {
	Kept   bool // the lease is of the same client as the server's previous copy
	Older  bool // the lease is older than a lease that the server has reported before
	Undone bool // the server has this lease again, although it has reported the end of the lease before
}

// own returns two facts of the server s: the lease that s has at present, and the latest lease that s has ever had. The two differ if the server has
// returned to older data, as after a restore. Each may be nil.
func (all Facts) own(s *Server) (held, latest *Fact) {
	for i := range all {
		x := &all[i]
		if x.Server != s {
			continue
		}
		if x.Held {
			held = x
		}
		isCurrent := x.HasLease() && !x.Passed && !x.Renewed
		if isCurrent && (latest == nil || x.At > latest.At) {
			latest = x
		}
	}
	return held, latest
}

// find returns the fact of the server s that has the same client and port as r, or nil. A server that has returned to older data can have two such facts.
// Then find prefers the fact with the stamp of r, and otherwise the newer fact.
func (all Facts) find(s *Server, r *Fact) (found *Fact) {
	for i := range all {
		x := &all[i]
		if x.Server != s || !x.HasLease() || !x.IsOfClient(r) || !x.isAtPortOf(r) {
			continue
		}
		if x.Stamp == r.Stamp {
			return x
		}
		if found == nil || x.At > found.At {
			found = x
		}
	}
	return found
}

// InferStamp gives r a stamp if it has none. If a stored transaction of the client is close in time, r gets that transaction's stamp. Otherwise the
// stamp is made from the time of r.
func (all Facts) InferStamp(r *Fact) {
	if r.Stamp != 0 {
		return
	}
	r.Stamp = uint32(r.LastTransaction / 1000)
	for i := range all {
		x := &all[i]
		if x.HasLease() && x.End == NoEnd && x.IsOfClient(r) && distance(x.LastTransaction, r.LastTransaction) < record.AgeSlack {
			r.Stamp = x.Stamp
		}
	}
}

// LacksAge reports whether a lease in an agent's resync came without a usable age. This happens if the lease's transaction lies in the future by the
// agent's clock. The agent then sends an age of zero or less, so the lease looks new although it may be old.
func (by *Reporter) LacksAge(lastTransaction, now Time) bool {
	return by.IsListing && by.Server.Runs && lastTransaction >= now
}

// date returns the value for Fact.At of the reported lease r. The parameter "latest" is the latest lease of the same server, or nil.
func (by *Reporter) date(r, latest *Fact, now Time) Time {
	switch {
	case !by.LacksAge(r.LastTransaction, now):
		return r.LastTransaction
	case r.stampTime(now) <= now/1000*1000+rounding:
		return min(r.LastTransaction, r.stampTime(now))
	case latest != nil && (r.stampAfter(latest) > 0 || !r.IsOfClient(latest)):
		return latest.At + 1
	}
	return 0
}

// stampTime returns the stamp of x as the time that is nearest to now.
func (x *Fact) stampTime(now Time) Time {
	return (now/1000 + Time(int32(x.Stamp-uint32(now/1000)))) * 1000
}

// isLater reports whether the reported lease r is later than the latest lease of its server. If it is not, the server has returned to older data, or the
// report is a repetition. The parameter "same" is the result of Facts.find. The parameter "latest" is a result of Facts.own.
func (all Facts) isLater(by *Reporter, r, same, latest *Fact) bool {
	switch {
	case latest == nil:
		return true
	case !by.Server.HasPartner && (!by.IsListing || (latest.Memory == by.Memory && !latest.isLacking())):
		return true
	case same != nil && same.Stamp == r.Stamp:
		return same == latest && !by.IsListing
	case !by.IsListing && r.renewsOlder(same, latest) && same.Held:
		return true // the client has just renewed, whatever the clocks say
	case latest.End == NoEnd && r.IsOfClient(latest) && r.IsCopyOf(latest):
		return true
	case by.Server.HasPartner && r.At < latest.At-rounding && all.hasHad(r):
		return false // a pair keeps the lease with the later stamp, so it goes back if a clock that was behind has stamped the latest lease
	}
	return r.stampAfter(latest) >= 0 || r.At > latest.At
}

// repeatsFormerPort reports whether x renews the held copy, at a port that the client has left for that of the server's latest lease.
func (x *Fact) repeatsFormerPort(same, held, latest *Fact) bool {
	renewsHeld := held != nil && held.IsOfClient(x) && held.isAtPortOf(x)
	return renewsHeld && same.Passed && latest != nil && latest.HasPort && same.IsOfClient(latest)
}

// extendTo makes the lease x last at least until the time t.
func (x *Fact) extendTo(t Time) {
	if x.Expiry() < t {
		x.Valid = uint32(min((t-x.LastTransaction+999)/1000, Time(binding.Infinity)))
	}
}

// renewsOlder reports whether x has a later stamp than the fact "same", and that fact is older than the server's latest lease.
func (x *Fact) renewsOlder(same, latest *Fact) bool {
	return same != nil && same != latest && x.stampAfter(same) > 0
}

// hasHad reports whether the server of r has reported that client before, and not only at other ports.
func (all Facts) hasHad(r *Fact) bool {
	return all.has(func(x *Fact) bool { return x.Server == r.Server && x.IsOfClient(r) && x.mayBeAtPortOf(r) })
}

// NoteLease records that the reporter's server has the lease r. The lease becomes that server's present copy (Fact.Held). The caller must set r.Stamp
// first, for example with InferStamp.
func (all *Facts) NoteLease(by *Reporter, r *Fact, ipv4 bool, now Time) (signs Signs) {
	held, latest := all.own(by.Server)
	r.Server, r.At = by.Server, by.date(r, latest, now)
	if latest != nil && by.LacksAge(r.LastTransaction, now) && r.IsOfClient(latest) && r.Stamp == latest.Stamp {
		r.LastTransaction = latest.LastTransaction // otherwise the lease would begin again
	}
	same := all.find(by.Server, r)
	// A renewal by unicast only repeats the port that the server has stored. So this does not count as a move back, and the later port must not run out.
	isUnicast := ipv4 && r.repeatsFormerPort(same, held, latest)
	if isUnicast && latest.End == NoEnd {
		latest.extendTo(r.Expiry())
	}
	isLater := !isUnicast && all.isLater(by, r, same, latest)
	isKnown := same != nil && same.Stamp == r.Stamp
	signs = Signs{
		Kept:   held != nil && held.IsOfClient(r),
		Older:  !isLater && r.stampAfter(latest) < 0,
		Undone: !isLater && isKnown && same.End != NoEnd && !same.Held,
	}
	if isLater && held != nil && !held.IsOfClient(r) {
		all.Leave(held, by.Origin, Overwritten, binding.Reassigned, now)
	}
	for i := range *all {
		if x := &(*all)[i]; x.Server == by.Server && x != same {
			if x.Held = false; isLater {
				x.pass(r, now)
			}
		}
	}
	switch {
	case isKnown:
		same.repeat(by, r, isLater, now)
	case same != nil && isLater, r.renewsOlder(same, latest):
		same.renew(by, r, isLater)
	default:
		if same != nil {
			// The reported lease is older than the stored fact. Keep both, because the client may still use the newer version that the server has lost.
			same.Held = false
		}
		*all = append(*all, *r)
		same = &(*all)[len(*all)-1]
	}
	same.Held, same.Renewed, same.Unseen, same.Replaced, same.Shadowed, same.Settled = true, false, false, false, false, false
	same.Origin, same.Seen, same.Delay = by.Origin, now, 0
	return signs
}

// pass updates the marks and the end of the fact x, after the server of x has reported the later lease r.
func (x *Fact) pass(r *Fact, now Time) {
	switch {
	case x.IsOfClient(r):
		hasMoved := x.HasPort && r.HasPort && !x.isAtPortOf(r)
		x.Renewed, x.Passed = true, x.Passed || hasMoved
		return
	case x.End == Deleted && !x.isInferred():
		x.End = Released
	case x.End == NoEnd && x.Unseen:
		x.end(Overwritten, binding.Reassigned, x.At, now)
	}
	x.Passed = true
}

// repeat updates x from the report r. Both describe the same transaction.
func (x *Fact) repeat(by *Reporter, r *Fact, isLater bool, now Time) {
	hasSameLifetimes := r.Valid == x.Valid && r.Preferred == x.Preferred
	// If a repeated report gives a much later time, the first report used a clock that was ahead. Then the later time replaces the first one.
	runsLonger := r.LastTransaction > x.LastTransaction+2*record.AgeSlack && !by.LacksAge(r.LastTransaction, now)
	first := x.LastTransaction
	if x.Lease, x.ClientID = r.Lease, r.ClientID; hasSameLifetimes && !runsLonger {
		x.LastTransaction = first
	}
	x.Passed = x.Passed && !isLater
	isHistory := by.IsListing && by.Server.Runs
	// If the client released the lease within a second of getting it, the client may have got the lease again with the same stamp.
	mayHaveReturned := x.End == Released && !x.Passed && x.EndAt < x.At+1000
	if x.isInferred() || mayHaveReturned || (isLater && !isHistory) {
		x.End = NoEnd
	}
}

// renew updates x from the report r. Both have the same client and port, but r is another transaction.
func (x *Fact) renew(by *Reporter, r *Fact, isLater bool) {
	hasTrueStamp := distance(Time(r.Stamp)*1000, r.LastTransaction) < record.AgeSlack
	// In a pair, only a transaction that is certainly newer may shorten a lease. If r may be older than x, keep the later time and the later expiry.
	if by.Server.HasPartner && (r.At < x.At || !hasTrueStamp) {
		r.At, r.LastTransaction = max(r.At, x.At), max(r.LastTransaction, x.LastTransaction)
		if x.Valid != binding.Infinity {
			r.extendTo(x.Expiry())
		}
	}
	x.Lease, x.ClientID, x.At = r.Lease, r.ClientID, r.At
	x.Passed, x.End = x.Passed && !isLater, NoEnd
}

// isInferred reports whether the cluster has inferred the end of x, from a resync or an expiry. It is false for an end that a server has reported.
func (x *Fact) isInferred() bool { return x.Reason == binding.Swept || x.Reason == binding.Expired }

func (x *Fact) end(how End, reason binding.State, at, now Time) {
	if x.End == NoEnd {
		x.EndAt = x.At
	}
	x.Held, x.End, x.Reason, x.EndAt, x.Seen, x.Delay = false, how, reason, max(x.EndAt, at), now, 0
}

// Leave records that a server does not have a lease any more, although no end was reported. The parameter "held" is that lease, and the parameter "by"
// identifies the resync that shows the absence.
//
// Normally Leave also ends the facts of that client at that server. But if the server's Memory has changed within one session of its agent, Leave ends
// nothing. The agent would have seen a release, so the server must have lost the lease.
func (all Facts) Leave(held *Fact, by Origin, how End, reason binding.State, now Time) {
	held.Held, held.Unseen = false, held.Session != by.Session
	if held.Memory != by.Memory && !held.Unseen {
		return
	}
	for i := range all {
		x := &all[i]
		if x.Server == held.Server && x.IsOfClient(held) && x.End < how && x.At <= held.At {
			x.end(how, reason, x.At, now)
			x.Unseen = held.Unseen
		}
	}
}

// EndReplaced ends the lease x, because the client has got another lease in its place. Call it for a lease that the server does not list any more. The end
// is recorded as an expiry, so a later report of x undoes the end.
func (x *Fact) EndReplaced(now Time) {
	if x.End < Deleted {
		x.end(Deleted, binding.Expired, x.At, now)
	}
}

// TakeBack clears the end and the Unseen mark of x, if a later resync has shown that the server has lost data. Leave had assumed that the client gave up
// the lease between two sessions of the agent, but the server may simply have lost the lease.
func (x *Fact) TakeBack() {
	isOfFormerData := max(x.At, x.Began) < x.Server.WentBack && x.Memory != x.Server.WentBackTo
	if x.Unseen && x.End <= Overwritten && isOfFormerData {
		x.End, x.Unseen, x.Settled = NoEnd, false, false
	}
}

// NoteEnd records that the reporter's server has ended a lease. The fact r gives the client, the reason (r.Reason) and the time (r.EndAt). If r has no
// DUID, the end applies to the lease that the server has at present.
func (all *Facts) NoteEnd(by *Reporter, r *Fact, now Time) {
	held, _ := all.own(by.Server)
	r.Server, r.End, r.Seen, r.Origin = by.Server, by.kindOf(r.Reason), now, Origin{Memory: by.Memory, Session: by.Session}
	reported := r.EndAt
	isSameData := held != nil && (held.Memory == by.Memory || !by.IsListing)
	mayBeMeant := func(x *Fact) bool { return x.At <= reported+rounding || (r.Stamp != 0 && x.Stamp == r.Stamp) }
	if len(r.DUID) == 0 {
		// After a restore, the end may be that of an earlier client.
		if held == nil || (!isSameData && !mayBeMeant(held)) {
			return
		}
		// The pair had lost contact, so the decline may come from another client, which got the address from the partner. So mark this server's lease only
		// as Overwritten, not as Released.
		if r.Reason == binding.Declined && held.mayBeAtPartner() && !held.WasTogether() {
			held.end(max(held.End, Overwritten), binding.Declined, held.At, now)
			return
		}
		r.DUID, r.IAID, r.ClientID = held.DUID, held.IAID, held.ClientID
	}
	isOfHeld := held != nil && held.IsOfClient(r)
	switch {
	case held == nil || isOfHeld || !held.mayBeAtPartner():
	case by.IsListing:
		// An end in a resync may be old, so it does not end the other client's lease at once. That lease is only marked, if the end is clearly later.
		held.Shadowed = held.Shadowed || r.EndAt-record.AgeSlack > held.At
	default:
		held.end(max(held.End, Overwritten), binding.Reassigned, held.At, now)
	}
	// Treat an end in a resync as some seconds older than reported. Kea does not store the time of an end, so the agent estimates it, and the estimate is
	// on the late side.
	if by.IsListing && by.Server.Runs {
		r.EndAt -= record.AgeSlack - record.HalfSecond
		// A clock that is behind dates an old end too late, perhaps after the client's return at the partner. The stamp is from before that fault.
		if r.Stamp != 0 {
			r.EndAt = min(r.EndAt, r.stampTime(now)+rounding)
		}
	}
	followsCopy := isOfHeld && isSameData
	isKnown := false
	for i := range *all {
		x := &(*all)[i]
		if x.Server != by.Server || !x.IsOfClient(r) {
			continue
		}
		isKnown = true
		if !followsCopy && !mayBeMeant(x) {
			continue
		}
		// If the end has a later stamp than the lease x, the agent has missed a renewal. Advance x to that renewal.
		if missed := Time(r.stampAfter(x)) * 1000; r.Stamp != 0 && missed > 0 && !x.Renewed {
			x.Stamp, x.At = r.Stamp, min(x.At+missed, max(x.At, reported))
		}
		if x.Held || x.End < r.End || x.isInferred() {
			x.end(max(x.End, r.End), r.Reason, r.EndAt, now)
			x.Delay = r.Delay
		} else if x.End == r.End {
			x.EndAt = max(x.EndAt, r.EndAt)
		}
	}
	if !isKnown {
		r.LastTransaction = r.EndAt
		*all = append(*all, *r)
	}
}

// kindOf converts the reason of a reported end to an End. A deletion is treated as Released if the reporter is not an agent, because such a deletion is
// meant for all servers.
func (by *Reporter) kindOf(reason binding.State) End {
	if reason == binding.Expired || (reason == binding.Deleted && by.Server.Runs) {
		return Deleted
	}
	return Released
}
